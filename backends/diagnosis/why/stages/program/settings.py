"""Variables, arguments and configuration files that a program rejects."""

from __future__ import annotations

import re

from backends.diagnosis.fix import NO_FIX, Fix
from backends.diagnosis.why import fixes, process
from backends.diagnosis.why.case import Case
from backends.diagnosis.why.causes import ServiceCause as Cause
from backends.diagnosis.why.diagnosis import Explanation
from backends.diagnosis.why.rules import is_typo
from backends.diagnosis.why.stages.program import configs
from backends.diagnosis.why.stages.program.log import LogRule
from backends.model.spec import mapping
from backends.util.wording import listing

_NAME = r"(?<![\w/.-])[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+\b"
_SHORT_NAME = (
    r"(?:(?:variable:?|KeyError:) ['\"]?|(?:^|: |\$)(?=\w+(?:: | is | must | env)))(?!ERROR|FATAL)([A-Z]{3,})\b"
)
_UNSET = (
    r"not (been )?(set|defined|specified|provided)|unset|unbound variable|undefined|missing|required|KeyError|is empty"
    r"|(must|need to|please) (be )?(set|specif|defin|provid)|not be empty|resolve placeholder|variable.* not found"
    r"|set(ting)? the \w+ env"
)
_LACKS_VALUE = r"""(?i)''|""|\bempty\b|(number of|missing|requires an|expected one) (argument|operand|value)"""
#: Variables that a shell or Docker sets.
_OF_SHELLS = ("HOME", "HOSTNAME", "PWD", "PPID", "RANDOM", "UID")


def empty_variables(case: Case) -> list[str]:
    return [name for name, value in mapping(case.service.env).items() if not value]


def empty_value(case: Case) -> Explanation | None:
    """Suspects the empty variables that share a word with the error, or all if it is about an empty value."""
    error, empty = case.error.summary if case.error else "", empty_variables(case)
    words = set(re.findall("[A-Z]{3,}", error.upper())) - {"ERROR", "FILE", "LOG", "APP"}
    names = [name for name in empty if words.intersection(name.upper().split("_"))]
    names = names or (empty if re.search(r"""\s(''|"")|\bempty\b""", error) else [])
    if not names or not case.task.failed:
        return None
    message = f"{listing(names)} {'are' if names[1:] else 'is'} empty, and the program logs: {case.quote(error)}"
    return Explanation(Cause.VARIABLE_MISSING, message, (), _set_all(case, names), _dotenv_advice(case))


def _dotenv_advice(case: Case) -> str:
    is_in_stack = case.in_swarm and case.service.stack
    return "docker stack deploy does not read .env: export the variable first." if is_in_stack else ""


def empty_in_command(case: Case) -> Explanation | None:
    """Suspects the variables that a shell expands to nothing, if the error is about a missing value."""
    words, variables = process.command(case), process.environment(case)
    script = words[at] if (at := process.script_index(words)) else ""
    if not (case.config and case.task.failed and case.error and re.search(_LACKS_VALUE, case.error.text)):
        return None
    used = dict.fromkeys(plain or braced for plain, braced in re.findall(r"\$(?:([A-Z]\w+)|\{([A-Z]\w+)\})", script))
    names = [name for name in used if not variables.get(name) and name not in _OF_SHELLS and f"{name}=" not in script]
    if not names:
        return None
    message = f"its command uses {listing(names)}, which {'are' if names[1:] else 'is'} empty or not set"
    quote = case.quote(case.error.summary)
    return Explanation(Cause.VARIABLE_MISSING, message, (), _set_all(case, names), _dotenv_advice(case), quote=quote)


def _set_all(case: Case, names: list[str]) -> Fix:
    return case.update(*(word for name in names for word in ("--env-add", f"{name}=VALUE")), placeholders=("VALUE",))


def _npm_script(case: Case, match: re.Match[str]) -> Explanation:
    block = re.search(r'(?s)"scripts"\s*:\s*{(.*?")\s*}', process.text_of(case, "package.json"))
    scripts, name, words = re.findall(r'"([\w:.-]+)"\s*:', block[1]) if block else [], match[1], process.command(case)
    near = [one for one in scripts if is_typo(name, one)] or [one for one in scripts if re.match("start|serve", one)]
    fix = NO_FIX
    if near and "npm" in words:
        fix = fixes.set_command(case, (*words[: words.index("npm")], "npm", "run", near[0]))
    evidence = (f"Its scripts are {listing(scripts)}.",) if scripts else ()
    advice = "Run one of its scripts with the command npm run SCRIPT, or add this one."
    return Explanation(Cause.BAD_ARGUMENT, f"package.json has no script {name}", evidence, fix, advice, bool(scripts))


def _no_value(case: Case, match: re.Match[str]) -> Explanation | None:
    """Redis reads its options as a configuration file."""
    option, words = f"--{match[1]}", process.arguments(case)
    if option not in words or not case.logged("wrong number of arguments"):
        return None
    at = words.index(option) + 1
    fix = case.update("--args", fixes.command_text((*words[:at], "VALUE", *words[at:])), placeholders=("VALUE",))
    advice = _dotenv_advice(case)
    return Explanation(Cause.BAD_ARGUMENT, f"no value follows the option {option}", (), fix, advice, True)


def _exclusive(case: Case, match: re.Match[str]) -> Explanation | None:
    name, variables = match[1], mapping(case.service.env)
    if match[2] not in variables and name not in variables:
        return None
    fix = case.update("--env-rm", name) if name in variables else case.update("--env-add", f"{name}=")
    return Explanation(
        Cause.VARIABLE_INVALID, f"{name} and {match[2]} exclude each other, but both are set", (), fix, confirmed=True
    )


def _unset(case: Case, match: re.Match[str]) -> Explanation | None:
    text = match.string
    if "the following" in text:
        text += " ".join(case.log[-5:])
    names = re.findall(_NAME, text) or re.findall(_SHORT_NAME, text)
    names = [name for name in names if not re.match("ERR?_|.*_(NOT_FOUND|ERROR)$", name)]
    variables, cause = process.environment(case), Cause.VARIABLE_MISSING
    if text.strip().lower().startswith("field required") and case.logged(
        r"validation errors? for \w*(Settings|Config)"
    ):
        names = [line.upper() for line in case.log if line.isidentifier()]  # pydantic
    if re.search(r"\b(one of|or)\b", text):
        names = names[:1]
    if not (names := [name for name in dict.fromkeys(names) if not variables.get(name)]):
        return None
    # Tables, headers and error codes have such names too.
    is_named = re.search(r"(?i)\benv|variable|\b(un)?set\b|KeyError|placeholder|specify|^\s*field required", text)
    if not is_named and re.search(r"(?i)\b(table|column|header|field|relation)\b", text):
        return None
    is_sure = bool(is_named or re.search(rf"{names[-1]}\W* (is |are )?required|: (line )?\d+: {names[0]}: ", text))
    if names[1:]:
        fix = _set_all(case, names)
        return Explanation(cause, f"the required variables {listing(names)} are not set", (), fix, confirmed=is_sure)
    name = names[0]
    own = {key.upper().strip(" \"'"): key for key in mapping(case.service.env)}
    if path := variables.get(f"{name}_FILE"):
        message = f"the program needs {name}, and does not get it from {name}_FILE"
        advice = f"Check that {path} is attached and not empty, or export {name} from it in the entry point."
        return Explanation(cause, message, (), fixes.set_variable(case, name, ""), advice)
    if name in variables:
        advice = _dotenv_advice(case)
        if others := [other for other in empty_variables(case) if other != name]:
            advice = f"Also empty: {listing(others)}. {advice}".strip()
        return Explanation(
            cause, f"the required variable {name} is empty", (), fixes.set_variable(case, name, ""), advice, True
        )
    message, value = f"the required variable {name} is not set", ""
    if close := [other for other in own if is_typo(name, other)]:
        message, value = f"{message}, but {own[close[0]]} is", variables[own[close[0]]]
    evidence = (f"Its environment has no {name}.",)
    return Explanation(
        cause, message, evidence, fixes.set_variable(case, name, value), confirmed=is_sure or bool(close)
    )


def _invalid(case: Case, match: re.Match[str]) -> Explanation | None:
    line, cause = match.string, Cause.VARIABLE_INVALID
    for name, value in mapping(case.service.env).items():
        is_named = name.isupper() and re.search(rf"\b{re.escape(name)}\b", line)
        if not value or not (is_named or (value if value[3:] else repr(value)) in line):
            continue
        if re.fullmatch(r"(['\"]).+\1", value):
            problem, fix = "includes literal quotes", fixes.set_variable(case, name, value[1:-1])
        elif value != value.strip():
            problem, fix = "includes a space or line ending", fixes.set_variable(case, name, value.strip())
        elif re.search(r"\$[{(]|^\$[A-Z_]+$", value):
            problem, fix = "has a $ expression that nothing expands", fixes.set_variable(case, name, "")
        elif is_named and value.startswith("/run/secrets/") and not name.endswith(("FILE", "PATH")):
            problem, fix = (
                "is a secret's path, not its content",
                fixes.set_variable(case, f"{name}_FILE", value, "--env-rm", name),
            )
        elif is_named and value == "root" and re.fullmatch("(MYSQL|MARIADB)_USER", name):
            problem, fix = "is root, which the image creates itself", case.update("--env-rm", name)
        elif is_named and "is set but deprecated" in line:
            fix = case.update("--env-rm", name).warned(
                "The default applies until you set this in a configuration file."
            )
            problem = "is no longer accepted by this image"
        elif re.search("(?i)invalid|must be (?!set)|not a valid|unknown|NumberFormat", line) and (
            is_named or re.search(f"['\"]{re.escape(value)}['\"]$", line)
        ):
            return Explanation(
                cause, f"the program rejects the value of {name}", (), fixes.set_variable(case, name, "")
            )
        else:
            continue
        return Explanation(cause, f"the value of {name} {problem}", (), fix, confirmed=True)
    return None


def _trailing_newline(case: Case, match: re.Match[str]) -> Explanation | None:
    """Nobody can read a secret back, so this stays probable."""
    if not (names := [name for name, _ in case.service.secrets]):
        return None
    message = f"a value ends with a newline, which comes from the secret {' or '.join(names[:4])}"
    advice = "echo adds one. Create the secret again with printf, or strip the value in the program."
    return Explanation(Cause.VARIABLE_INVALID, message, advice=advice)


def _no_shell(case: Case, match: re.Match[str]) -> Explanation | None:
    words = process.command(case)
    if process.script_index(words) or not any(match[0] in word for word in words):
        return None
    fix = fixes.set_command(case, ("sh", "-c", fixes.as_script(words)))
    message = f"the command passes {match[0]} literally, because no shell runs it"
    return Explanation(Cause.BAD_ARGUMENT, message, (), fix, confirmed=True)


def _argument(case: Case, match: re.Match[str]) -> Explanation | None:
    words, name = process.command(case), re.escape(match[1])
    for at, word in enumerate(words):
        if word in (*case.service.command, *case.service.args) and re.match(
            rf"(?i)--?([\w.]+\.)?{name}([=. ]|$)", word
        ):
            has_value = "=" not in word and words[at + 1 :] and not words[at + 1].startswith("-")
            option = re.split("[= ]", word)[0]
            if word.startswith(f"{option} "):
                message = f"the option {option} and its value are passed as one argument"
                fix = fixes.set_command(case, (*words[:at], *word.split(" ", 1), *words[at + 1 :]))
            else:
                message = f"the program does not accept the option {option}"
                fix = fixes.set_command(case, (*words[:at], *words[at + (2 if has_value else 1) :]))
                fix = fix.warned(f"Removes {option}. If it is misspelled or was renamed, correct it instead.")
            return Explanation(Cause.BAD_ARGUMENT, message, (), fix, confirmed=True)
    for variable, value in mapping(case.service.env).items():
        if (rest := re.sub(rf"(^| )-(-|XX:[+-]?)?{name}(=\S*)?(?!\S)", "", value)) != value:
            fix = fixes.set_variable(case, variable, rest.strip()) if rest else case.update("--env-rm", variable)
            message = f"the program does not accept the option {match[1]} in {variable}"
            return Explanation(Cause.BAD_ARGUMENT, message, (), fix, confirmed=True)
    return None


def _no_discovery(case: Case, match: re.Match[str]) -> Explanation:
    fix, advice = fixes.set_variable(case, "discovery.type", "single-node"), "For a cluster, set discovery.seed_hosts."
    return Explanation(Cause.VARIABLE_MISSING, "the required discovery settings are not set", (), fix, advice)


LOG_RULES: tuple[LogRule, ...] = (
    (r"both (\w+) and (\1_+FILE) are set", _exclusive),
    (r'^npm .*missing script: "?([\w:.-]+)', _npm_script),
    (r"""\w(\\r)?\\n['"](\s|$)""", _trailing_newline),
    (r"^>>> '([\w-]+)(?:'| .--)", _no_value),
    (r"\$\{?[a-z]\w+\}?|&&", _no_shell),
    (
        r"(?:(?:unknown|unrecogni[sz]ed|invalid|illegal|bad|no such) (?:long |VM |short\w* |configuration )?"
        r"(?:option|flag|argument|variable|parameter)s?|provided but not defined|field not found, node)\W+(\w[\w.-]*)",
        _argument,
    ),
    (configs.REJECTED, configs.rejected),
    (r"default discovery settings are unsuitable", _no_discovery),
    (_UNSET, _unset),
    (r"error|fatal|invalid|exception|panic|bad |must be|can.?t|cannot|fail|unknown", _invalid),
)
