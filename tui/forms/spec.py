"""The declaration of a form, and the view that its functions get."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from backends.change.candidates import Candidate, CompletionContext
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, Section
from backends.change.diagnostic import Diagnostic, Severity
from backends.change.network.subnets import SubnetRoute
from backends.change.network.users import seen_from
from backends.change.request import Request
from backends.change.verbs import AnyVerb
from backends.errors import BackendError
from backends.model import Key, Snapshot
from tui.locations import Location
from tui.tables.spec import RenderContext
from tui.text.span import Line

if TYPE_CHECKING:
    from backends.api import Cluster
    from backends.change.run.outcome import Outcome

#: Values by field: a flag's name without dashes, or an argument in capitals. An empty field is absent.
Values = Mapping[str, tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class Original:
    """The edited object as it was read."""

    name: str
    values: Values = field(default_factory=dict)
    """Field values as read."""
    base: Any = None
    """The object itself, from which the update is built."""
    version: int = 0
    note: str = ""
    """Shown below the fields."""
    spec: Any = None
    """The stored spec, where a concurrent change of it is to be noticed."""


@dataclass(frozen=True, slots=True)
class Gathered:
    """Answers of the engine to ``FormSpec.gather``; unknown parts stay empty."""

    routes: Sequence[SubnetRoute] = ()
    addresses: Sequence[tuple[str, str]] = ()
    """(address, interface) of the engine's machine."""
    extra: Any = None
    """Data that only this form knows."""
    original: Original | None = None
    """The edited object; the fields begin with its values."""
    values: Values | None = None
    """Initial values of a form that creates something."""
    note: str = ""
    """Shown below the fields."""
    problem: str = ""
    """Why the engine could not be asked, as a sentence."""


@dataclass(frozen=True, slots=True)
class FieldOffer:
    """A suggested value, taken by ``^o``."""

    label: str
    """``8002``, shown as ``^o takes 8002``."""
    values: tuple[str, ...]
    """All values of the field afterwards."""


@dataclass(frozen=True, slots=True)
class FormView:
    """A form at one moment: the argument of all functions of a ``FormSpec``."""

    spec: FormSpec
    values: Values
    ctx: RenderContext
    completion: CompletionContext
    gathered: Gathered = Gathered()
    focused: str = ""
    """The field with the cursor."""
    environment: CommandEnvironment = field(default_factory=lambda: CommandEnvironment(environ={}))
    request: Request | None = None
    """The request so far, without unreadable values; ``None`` where they make none."""
    findings: tuple[Diagnostic, ...] = ()
    memo: dict[str, Any] = field(default_factory=dict, compare=False, repr=False)
    """Results shared by several functions; new with each view."""

    @property
    def snapshot(self) -> Snapshot:
        """The cluster as the engine that gets the request sees it."""
        snapshot: Snapshot = self.once("snapshot", lambda: self.spec.engine.snapshot(self))
        return snapshot

    @property
    def original(self) -> Original | None:
        """The edited object as it was read."""
        return self.gathered.original

    def text(self, name: str) -> str:
        """Returns the last value of a field; empty where it has none."""
        return self.values.get(name, ("",))[-1]

    def list(self, name: str) -> tuple[str, ...]:
        """Returns all values of a field."""
        return self.values.get(name, ())

    def errors(self, name: str) -> tuple[Diagnostic, ...]:
        """Findings at a field, the worst first."""
        return tuple(finding for finding in self.findings if finding.flag == name)

    def is_valid(self, name: str) -> bool:
        """Tells if a field is filled in without errors."""
        return bool(self.list(name)) and not any(f.severity is Severity.ERROR for f in self.errors(name))

    def once(self, name: str, make: Callable[[], Any]) -> Any:
        """Computes a result once for this view."""
        if name not in self.memo:
            self.memo[name] = make()
        return self.memo[name]


#: A line beside a field or below it; ``None`` shows nothing.
Verdict = Callable[[FormView], Line | None]


def no_line(_: FormView) -> None:
    """Shows nothing."""
    return


@dataclass(frozen=True, slots=True)
class FieldSpec:
    """The additions of a form to one field; all else comes from the flag table."""

    label: str = ""
    """Empty: the flag's name in words."""
    about: str = ""
    """Explanation behind the flag's own help."""
    verdict: Verdict = no_line
    """Right of the value: ``✓ free``."""
    below: Verdict = no_line
    offer: Callable[[FormView], FieldOffer | None] = no_line
    suggest: Callable[[FormView, str], Sequence[Candidate]] | None = None
    """Completions of the typed text, in place of the flag's own."""
    choices: Callable[[FormView], Sequence[Candidate]] | None = None
    """Closed choices, taken with ``← →``, in place of the flag's own."""
    fixed: str = ""
    """Why the field cannot be changed, as a sentence."""
    required: bool = True
    """False for a needed argument in whose place another field may be filled in."""
    placeholder: str = ""
    """Stands for an argument in checks while it is empty."""
    lines: bool = False
    """True for a text of several lines, which the user's own editor opens too."""
    section: Section = Section.BASIC
    """The section of an argument that is not essential."""


def _same_values(values: Values) -> Values:
    return values


def _same_request(_: Values, request: Request) -> Request:
    return request


def _same_finding(_: FormView, finding: Diagnostic) -> Diagnostic:
    return finding


@dataclass(frozen=True, slots=True)
class ExtraFields:
    """Fields without a flag of the verb, whose values are written into other flags."""

    flags: tuple[Flag, ...] = ()
    to_flags: Callable[[Values], Values] = _same_values
    """Field values as values of the verb's flags (``mtu`` goes into ``opt``)."""
    from_flags: Callable[[Values], Values] = _same_values
    """The reverse, for a docker command that fills the form."""
    locate: Callable[[FormView, Diagnostic], Diagnostic] = _same_finding
    """Moves a finding from the flag to the extra field that its value came from."""
    into: Callable[[Values, Request], Request] = _same_request
    """Puts values into the request that no flag takes."""


def _seen_from_node(view: FormView) -> Snapshot:
    return seen_from(view.ctx.snapshot, view.spec.engine.node(view))


@dataclass(frozen=True, slots=True)
class TargetEngine:
    """The engine that gets the request, where that may be another node's."""

    node: Callable[[FormView], str] = lambda _: ""
    """Node ID; empty for the engine that the program is connected to."""
    snapshot: Callable[[FormView], Snapshot] = _seen_from_node
    """The cluster as that engine sees it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Editing:
    """The functions of a form that changes an existing object."""

    build: Callable[[FormView, Request], Request | tuple[FlagError, ...]]
    """The update that turns the original into the fields' values."""
    specs: Callable[[FormView, Request], tuple[Any, Any] | None] | None = None
    """(spec before, spec after), for checks; ``None`` while one of them is unknown."""
    impact: Verdict = no_line
    """Effect shown beside the button: ``3 tasks restart``."""
    fill: Callable[[FormView, Request], Values | str] | None = None
    """Field values after a pasted update line, or why it does not apply."""
    key_of: Callable[[Request, Snapshot], Key | None] | None = None
    """The object that such a line names."""
    rebase: Callable[[FormView, Any, int], Original] | None = None
    """The original anew from the present (spec, version), after a concurrent change."""


def _no_side(_: FormView, cells: int) -> Sequence[Line]:
    return ()


def _no_follow_up(_: FormView) -> None:
    return


def _no_findings(_: FormView) -> Sequence[Diagnostic]:
    return ()


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class FormSpec:
    """Form of a verb; equal to itself only."""

    id: str
    """``service-create``: the argument of its place."""
    verb: AnyVerb
    title: str
    """The last step of its path: ``new service``."""
    view: str
    """The list it belongs to: ``services``."""
    button: str
    """``Create``."""
    essentials: tuple[str, ...]
    """Fields of the first page, in order. All needed arguments must be among them."""
    fields: Mapping[str, FieldSpec] = field(default_factory=dict)
    sections: Mapping[Section, str] = field(default_factory=dict)
    """Titles of sections that are not called as usual."""
    hidden: frozenset[str] = frozenset()
    """Flags without a field."""
    first: str = ""
    """The field with the cursor when the form opens; empty: the first one."""
    extra: ExtraFields = ExtraFields()
    engine: TargetEngine = TargetEngine()
    side: Callable[[FormView, int], Sequence[Line]] = _no_side
    """The right column at a width in cells."""
    checks: Callable[[FormView], Sequence[Diagnostic]] = _no_findings
    """Findings beside those of ``backends.change.plan``."""
    compiled: Callable[[Any, CommandEnvironment], object] = lambda *_: None
    """Compiles the verb's request as far as that needs no engine. Raises ``BadCommand`` with all that is wrong: checks
    alone would report only the first."""
    gather: Callable[[Cluster, tuple[Key, ...]], Awaitable[Gathered]] | None = None
    """Asks the engine when the form opens. May raise ``BackendError``."""
    done: Callable[[FormView, Outcome], Location] | None = None
    """The place to show afterwards; ``None``: the object in ``view``."""
    follow_up: Callable[[FormView], Request | None] = _no_follow_up
    """A change that is planned and asked about once this one has gone well to its end."""
    editor: bool = False
    """True where the user's own editor opens first, with the text of the form."""
    edit: Editing | None = None
    """Set where the form changes an existing object."""
    build: Callable[[FormView, Request], Request | tuple[FlagError, ...]] | None = None
    """Makes what is sent of the fields' request, where a form that creates something sends more than that."""
    for_cluster: Callable[[FormSpec, Snapshot], FormSpec] = lambda spec, _: spec
    """Adds the fields that depend on what is there when the form opens: one for each node."""

    async def gathered(self, cluster: Cluster, scope: tuple[Key, ...]) -> Gathered:
        """The answers of ``gather``; ``Gathered.problem`` says why there are none."""
        assert self.gather is not None
        try:
            return await self.gather(cluster, scope)
        except BackendError as error:
            return Gathered(problem=f"{error} {error.hint}".strip())

    @property
    def edits(self) -> bool:
        """True for a form that changes an existing object."""
        return self.edit is not None

    @property
    def key_of(self) -> Callable[[Request, Snapshot], Key | None] | None:
        """Finds the object that a docker command names; ``None`` for forms that create one."""
        return self.edit.key_of if self.edit is not None else None
