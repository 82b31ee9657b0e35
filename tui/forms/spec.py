"""Form declarations, and the view that their callbacks receive."""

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
    """The stored spec, if concurrent changes should be detected."""


@dataclass(frozen=True, slots=True)
class Gathered:
    """Data that ``FormSpec.gather`` read from the engine; unknown parts stay empty."""

    routes: Sequence[SubnetRoute] = ()
    addresses: Sequence[tuple[str, str]] = ()
    """(address, interface) of the engine's machine."""
    extra: Any = None
    """Form-specific data."""
    original: Original | None = None
    """The edited object, whose values prefill the fields."""
    values: Values | None = None
    """Initial values of a form that creates something."""
    note: str = ""
    """Shown below the fields."""
    problem: str = ""
    """Error message if the engine could not be queried."""


@dataclass(frozen=True, slots=True)
class FieldOffer:
    """A suggested value, accepted with ``^o``."""

    label: str
    """``8002``, shown as ``^o use 8002``."""
    values: tuple[str, ...]
    """All values of the field afterwards."""


@dataclass(frozen=True, slots=True)
class FormView:
    """Immutable state of a form, passed to all ``FormSpec`` callbacks."""

    spec: FormSpec
    values: Values
    ctx: RenderContext
    completion: CompletionContext
    gathered: Gathered = Gathered()
    focused: str = ""
    """The field with the cursor."""
    environment: CommandEnvironment = field(default_factory=lambda: CommandEnvironment(environ={}))
    request: Request | None = None
    """The request so far, without invalid values; ``None`` if none can be built."""
    findings: tuple[Diagnostic, ...] = ()
    memo: dict[str, Any] = field(default_factory=dict, compare=False, repr=False)
    """Cache for ``once``; each view has its own."""

    @property
    def snapshot(self) -> Snapshot:
        """The cluster as seen by the target engine."""
        snapshot: Snapshot = self.once("snapshot", lambda: self.spec.engine.snapshot(self))
        return snapshot

    @property
    def original(self) -> Original | None:
        """The edited object as it was read."""
        return self.gathered.original

    def text(self, name: str) -> str:
        """Returns the last value of a field; empty if it has none."""
        return self.values.get(name, ("",))[-1]

    def list(self, name: str) -> tuple[str, ...]:
        """Returns all values of a field."""
        return self.values.get(name, ())

    def errors(self, name: str) -> tuple[Diagnostic, ...]:
        """Returns a field's findings, most severe first."""
        return tuple(finding for finding in self.findings if finding.flag == name)

    def is_valid(self, name: str) -> bool:
        """Returns whether a field is filled in and has no errors."""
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
    """A form's customisation of one field; everything else comes from the flag table."""

    label: str = ""
    """Defaults to a label derived from the flag's name."""
    about: str = ""
    """Extra help, shown after the flag's own."""
    verdict: Verdict = no_line
    """Right of the value: ``✓ free``."""
    below: Verdict = no_line
    offer: Callable[[FormView], FieldOffer | None] = no_line
    suggest: Callable[[FormView, str], Sequence[Candidate]] | None = None
    """Completions for the typed text, replacing the flag's own."""
    choices: Callable[[FormView], Sequence[Candidate]] | None = None
    """Fixed choices, selected with ``← →``, replacing the flag's own."""
    fixed: str = ""
    """Why the field is read-only; empty if it is editable."""
    required: bool = True
    """False for a required argument that another field can replace."""
    placeholder: str = ""
    """Substitute for an empty argument during validation."""
    lines: bool = False
    """True for multi-line text, which can also be opened in the user's editor."""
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
    """Adds values that have no flag to the request."""


def _seen_from_node(view: FormView) -> Snapshot:
    return seen_from(view.ctx.snapshot, view.spec.engine.node(view))


@dataclass(frozen=True, slots=True)
class TargetEngine:
    """The engine that receives the request, which may be on another node."""

    node: Callable[[FormView], str] = lambda _: ""
    """Node ID; empty for the engine that the program is connected to."""
    snapshot: Callable[[FormView], Snapshot] = _seen_from_node
    """The cluster as that engine sees it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Editing:
    """Callbacks of a form that edits an existing object."""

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
    """Rebuilds the original from the current (spec, version) after a concurrent change."""


def _no_side(_: FormView, cells: int) -> Sequence[Line]:
    return ()


def _no_follow_up(_: FormView) -> None:
    return


def _no_findings(_: FormView) -> Sequence[Diagnostic]:
    return ()


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class FormSpec:
    """Declaration of a verb's form; compared by identity."""

    id: str
    """``service-create``: the argument of its location."""
    verb: AnyVerb
    title: str
    """The last breadcrumb: ``new service``."""
    view: str
    """The list it belongs to: ``services``."""
    button: str
    """``Create``."""
    essentials: tuple[str, ...]
    """Fields of the first page, in order. Must include all required arguments."""
    fields: Mapping[str, FieldSpec] = field(default_factory=dict)
    sections: Mapping[Section, str] = field(default_factory=dict)
    """Overrides for section titles."""
    hidden: frozenset[str] = frozenset()
    """Flags without a field."""
    first: str = ""
    """The field with the cursor when the form opens; empty: the first one."""
    extra: ExtraFields = ExtraFields()
    engine: TargetEngine = TargetEngine()
    side: Callable[[FormView, int], Sequence[Line]] = _no_side
    """Draws the side panel at a width in cells."""
    checks: Callable[[FormView], Sequence[Diagnostic]] = _no_findings
    """Findings in addition to those of ``backends.change.plan``."""
    compiled: Callable[[Any, CommandEnvironment], object] = lambda *_: None
    """Compiles the request as far as possible without an engine.

    Raises ``BadCommand`` with all errors; the checks alone would report only the first.
    """
    gather: Callable[[Cluster, tuple[Key, ...]], Awaitable[Gathered]] | None = None
    """Queries the engine when the form opens. May raise ``BackendError``."""
    done: Callable[[FormView, Outcome], Location] | None = None
    """The location to open afterwards; defaults to the object in ``view``."""
    follow_up: Callable[[FormView], Request | None] = _no_follow_up
    """A change to plan and confirm after this one has succeeded."""
    editor: bool = False
    """True if the user's editor opens first, with the form's text."""
    edit: Editing | None = None
    """Set where the form changes an existing object."""
    build: Callable[[FormView, Request], Request | tuple[FlagError, ...]] | None = None
    """Builds the final request, for a create form that sends more than the fields' request."""
    for_cluster: Callable[[FormSpec, Snapshot], FormSpec] = lambda spec, _: spec
    """Adds fields that depend on the cluster when the form opens, such as one per node."""

    async def gathered(self, cluster: Cluster, scope: tuple[Key, ...]) -> Gathered:
        """Runs ``gather``; errors are returned in ``Gathered.problem``."""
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
