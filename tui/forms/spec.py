"""Classes that declare a form (``FormSpec``) and hold its current state (``FormView``)."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import wraps
from typing import TYPE_CHECKING, Any, cast

from backends.change.candidates import Candidate, CompletionContext
from backends.change.cli.environment import CommandEnvironment
from backends.change.cli.flag_error import FlagError
from backends.change.cli.flags import Flag, Section
from backends.change.diagnostic import Diagnostic, DiagnosticLevel
from backends.change.network.users import seen_from
from backends.change.request import Request
from backends.change.verbs import AnyVerb
from backends.model import Key, Snapshot
from backends.model.ip_routes import SubnetRoute
from backends.util.errors import BackendError
from tui.text.span import Line
from tui.views.locations import Location
from tui.views.render import RenderContext

if TYPE_CHECKING:
    from backends.change.run.outcome import Outcome
    from backends.nodes.cluster_api import Cluster

#: Maps a field name to its values. The name is that of a flag without the leading dashes (``env``), or of a positional
#: argument in capitals (``IMAGE``). Empty fields are omitted.
Values = Mapping[str, tuple[str, ...]]


@dataclass(frozen=True, slots=True)
class Original:
    """The state of the Docker object being edited, as it was when the form opened."""

    name: str
    values: Values = field(default_factory=dict)
    base: Any = None
    """The Docker object being edited, in the type that its form needs to build the update command."""
    version: int = 0
    note: str = ""
    """A note shown below the fields."""
    spec: Any = None
    """The object's spec when the form opened, used to detect concurrent changes; ``None`` disables the detection."""


@dataclass(frozen=True, slots=True)
class FormData:
    """The data that a form loads from the engine when it opens. Attributes that the form does not need stay empty."""

    routes: Sequence[SubnetRoute] = ()
    addresses: Sequence[tuple[str, str]] = ()
    """The IP addresses of the engine's host, as (address, interface name) pairs."""
    extra: Any = None
    """Any other data that a particular form needs, such as the nodes' network interfaces."""
    original: Original | None = None
    """The edited object, whose values prefill the fields."""
    values: Values | None = None
    """Initial values of a create form."""
    note: str = ""
    """A note shown below the fields."""
    problem: str = ""
    """Error message if the engine could not be queried."""


@dataclass(frozen=True, slots=True)
class FieldOffer:
    """A value suggested for a form field, which the user can accept with ``ctrl+o``."""

    label: str
    """The suggested value as shown to the user, such as ``8002`` in the key hint ``^o use 8002``."""
    values: tuple[str, ...]
    """All the values that the field will have once the user accepts the suggestion."""

    @classmethod
    def first_of(cls, texts: Iterable[str]) -> FieldOffer | None:
        """Builds a suggestion that sets a form field to the first of ``texts``; ``None`` if ``texts`` is empty."""
        return next((cls(text, (text,)) for text in texts), None)


@dataclass(frozen=True, slots=True)
class FormView:
    """Immutable state of a form, passed to all ``FormSpec`` callbacks."""

    spec: FormSpec
    values: Values
    ctx: RenderContext
    completion: CompletionContext
    fetched: FormData = FormData()
    focused: str = ""
    environment: CommandEnvironment = field(default_factory=lambda: CommandEnvironment(environ={}))
    request: Request | None = None
    """The docker command built from the valid field values; ``None`` if no command can be built."""
    findings: tuple[Diagnostic, ...] = ()
    memo: dict[object, Any] = field(default_factory=dict, compare=False, repr=False)
    """Cache for the results of functions decorated with ``@cached``. Each ``FormView`` has its own cache."""

    @property
    def snapshot(self) -> Snapshot:
        """The cluster state in which to look up the names typed in the form.

        It depends on the node that will run the form's docker command, because a name such as ``bridge`` means a
        different network on each node.
        """
        return _engine_snapshot(self)

    @property
    def original(self) -> Original | None:
        return self.fetched.original

    def text(self, name: str) -> str:
        """Returns the value of the form field ``name``: the last value if it has several, or ``""`` if it is empty."""
        return self.values.get(name, ("",))[-1]

    def list(self, name: str) -> tuple[str, ...]:
        return self.values.get(name, ())

    def errors(self, name: str) -> tuple[Diagnostic, ...]:
        """Returns the errors and warnings of field ``name``, most severe first."""
        return tuple(finding for finding in self.findings if finding.flag == name)

    def is_valid(self, name: str) -> bool:
        """Returns whether a field is filled in and has no errors."""
        return bool(self.list(name)) and not any(f.severity is DiagnosticLevel.ERROR for f in self.errors(name))


def cached[T](compute: Callable[[FormView], T]) -> Callable[[FormView], T]:
    """Decorates a function of a form's state, so that it runs only once per ``FormView``."""

    @wraps(compute)
    def lookup(view: FormView) -> T:
        if compute not in view.memo:
            view.memo[compute] = compute(view)
        return cast(T, view.memo[compute])

    return lookup


@cached
def _engine_snapshot(view: FormView) -> Snapshot:
    return view.spec.engine.snapshot(view)


#: A function that returns the hint to show beside or below a form field, or ``None`` for no hint.
FieldHint = Callable[[FormView], Line | None]


@dataclass(frozen=True, slots=True)
class FieldSpec:
    """Customizes one field of a form. Anything not set here comes from the field's docker flag."""

    label: str = ""
    """The label shown before the field. By default, it is derived from the flag's name."""
    extra_help: str = ""
    """Extra help, shown after the flag's help text."""
    words: str = ""
    """What else finds the field, separated by ``", "``: Compose's key, other commands' flags, and common words."""
    syntax: str = ""
    """Shows how to write a value, if the field accepts more than its flag's type says."""
    implies: Callable[[str, Values], Values] = lambda *_: {}
    """Given typed text and the form's values, returns the fields that the text sets, as ``on-failure:3`` does."""
    spell: Callable[[str, Snapshot], str] = lambda text, _: text
    """Converts a shorthand that only this field accepts to the docker CLI's spelling."""
    hint: FieldHint = lambda _: None
    """Returns the hint shown to the right of the value, such as ``✓ free``."""
    below: FieldHint = lambda _: None
    """Returns the hint shown under the field."""
    offer: Callable[[FormView], FieldOffer | None] = lambda _: None
    """Returns a proposed value, which the user accepts with ``ctrl+o``."""
    suggest: Callable[[FormView, str], Sequence[Candidate]] | None = None
    """Returns completions for the typed text, overriding the flag's completions."""
    choices: Callable[[FormView], Sequence[Candidate]] | None = None
    """Returns fixed choices, selected with ``← →``, overriding the flag's choices."""
    default: Callable[[FormView], str] = lambda _: ""
    """Returns the default value to show while the field is empty. If that is ``""``, the flag's default is shown."""
    read_only_reason: str = ""
    """Why the field is read-only; empty if it is editable."""
    required: bool = True
    """False if the field may stay empty although docker requires its argument, because another field can replace it.

    For example, the content of a config can be typed instead of being read from ``FILE``.
    """
    placeholder: str = ""
    """The value used in place of this positional argument while its field is empty, so that the rest of the form can be
    validated.
    """
    lines: bool = False
    """True for multi-line text, which can also be opened in the user's editor."""
    section: Section = Section.BASIC
    """The section in which a positional argument appears if it is not on the first page."""


@dataclass(frozen=True, slots=True)
class ExtraFields:
    """Form fields that have no docker flag of their own.

    For example, the network form's ``mtu`` field is sent as part of ``--opt``.
    """

    flags: tuple[Flag, ...] = ()
    to_flags: Callable[[Values], Values] = lambda values: values
    """Converts field values to flag values; for example, ``mtu`` goes into ``opt``."""
    from_flags: Callable[[Values], Values] = lambda values: values
    """The inverse of ``to_flags``, used when a docker command prefills the form."""
    locate: Callable[[FormView, Diagnostic], Diagnostic] = lambda _, finding: finding
    """Reassigns an error or warning about a docker flag to the form field that supplied the flag's value."""
    extend_request: Callable[[Values, Request], Request] = lambda _, request: request
    """Adds field values that have no docker flag to the parsed command, such as the typed content of a secret."""


@dataclass(frozen=True, slots=True)
class TargetEngine:
    """Callbacks that identify which node's Docker engine receives a form's docker command."""

    node: Callable[[FormView], str] = lambda _: ""
    """Returns the engine's node ID; empty for the engine that dnet-tui is connected to."""
    snapshot: Callable[[FormView], Snapshot] = lambda view: seen_from(view.ctx.snapshot, view.spec.engine.node(view))
    """Returns the cluster state in which a node-local name, such as ``bridge``, refers to the target node's object."""


@dataclass(frozen=True, slots=True, kw_only=True)
class EditCallbacks:
    """Callbacks of a form that edits an existing object."""

    specs: Callable[[FormView, Request], tuple[Any, Any] | None] | None = None
    """Returns the edited object's Docker spec before and after the edit, for validation; ``None`` if either is unknown.
    """
    impact: FieldHint = lambda _: None
    """Returns the text beside the submit button that says what the edit will cause, such as ``3 tasks restart``."""
    fill: Callable[[FormView, Request], Values | str] | None = None
    """Returns the field values after applying a pasted update command, or an error message."""
    key_of: Callable[[Request, Snapshot], Key | None] | None = None
    """Returns the key (kind and ID) of the Docker object named in a pasted command such as ``service update web``."""
    rebase: Callable[[FormView, Any, int], Original] | None = None
    """Returns the form's new baseline values after someone else changed the object, given its new spec and version."""


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class FormSpec:
    """Declares a form, usually for one docker command. Instances are compared by identity."""

    id: str
    """Form ID, such as ``service-create``. Used as ``Location.argument`` to open the form."""
    command: AnyVerb | None = None
    """The docker subcommand that the form runs, such as ``service create``.

    ``None`` for a form that is not a docker command, such as the SSH settings. Such a form has only the fields in
    ``extra``, each validated by its declared type, and the page that shows the form handles submitting.
    """
    title: str
    """The form's title, such as ``new service``. It is shown at the end of the breadcrumb trail."""
    view: str
    """The list view that the form belongs to, such as ``services``."""
    button: str
    """Label of the submit button, such as ``Create``."""
    essentials: tuple[str, ...]
    """Fields of the first page, in order. Must include all required arguments."""
    fields: Mapping[str, FieldSpec] = field(default_factory=dict)
    sections: Mapping[Section, str] = field(default_factory=dict)
    """Overrides for section titles."""
    hidden: frozenset[str] = frozenset()
    """Names of the docker flags that the form does not show."""
    first: str = ""
    """The field focused when the form opens; defaults to the first field."""
    defaults: Callable[[Snapshot], Values] = lambda _: {}
    """Returns the initial values of a new form. They are discarded if a docker command prefills the form, so that the
    command keeps docker's defaults.
    """
    pasted: Callable[[str], Values] = lambda _: {}
    """Handles pasted text with a special meaning, such as a whole Compose file, and returns the field values to set.

    An empty result means that the text is pasted into the focused field as usual.
    """
    extra: ExtraFields = ExtraFields()
    engine: TargetEngine = TargetEngine()
    side: Callable[[FormView, int], Sequence[Line]] = lambda *_: ()
    """Renders the side panel, given its width in cells."""
    networks: Callable[[FormView], frozenset[str]] = lambda _: frozenset()
    """Returns the IDs of the networks whose endpoints the form needs, to tell which addresses are free."""
    checks: Callable[[FormView], Iterable[Diagnostic]] = lambda _: ()
    """Returns errors and warnings specific to this form, in addition to those of ``backends.change.plan``.

    Each appears at the field named by ``Diagnostic.flag``.
    """
    missing: Callable[[FormView], Iterable[str]] = lambda _: ()
    """Returns the empty fields that are required only because of the other fields' values."""
    compiled: Callable[[Any, CommandEnvironment], object] = lambda *_: None
    """Validates the form's docker command by building its Engine API request body, without contacting an engine.

    Raises ``BadCommand`` with all errors, whereas the form's other checks would report only the first.
    """
    fetch_data: Callable[[Cluster, tuple[Key, ...]], Awaitable[FormData]] | None = None
    """Queries the engine when the form opens. May raise ``BackendError``."""
    done: Callable[[FormView, Outcome], Location] | None = None
    """Returns where to navigate after a successful submit.

    By default, dnet-tui opens the list named by ``view`` and selects the created or edited object.
    """
    follow_up: Callable[[FormView], Request | None] = lambda _: None
    """Returns a second docker command to offer once the form's command has succeeded, or ``None``.

    For example, after a secret is replaced, the user is asked whether to remove the old version.
    """
    editor: bool = False
    """Whether the form's multi-line field opens in the user's editor as soon as the form has loaded."""
    edit: EditCallbacks | None = None
    """Callbacks for editing an existing Docker object; ``None`` if the form creates a new object."""
    build: Callable[[FormView, Request], Request | tuple[FlagError, ...]] | None = None
    """Converts the docker command that the fields describe into the command to run, or returns errors.

    Needed only if the two differ. For example, the fields of the service edit form describe a ``service create``, which
    is converted to a ``service update``.
    """
    for_cluster: Callable[[FormSpec, Snapshot], FormSpec] = lambda spec, _: spec
    """Adds fields that depend on the cluster when the form opens, such as one per node."""

    async def fetched(self, cluster: Cluster, scope: tuple[Key, ...]) -> FormData:
        """Fetches the data that the form needs, by calling ``self.fetch_data``.

        A ``BackendError`` is not raised. Its message is returned in the result's ``problem`` field.
        """
        assert self.fetch_data is not None
        try:
            return await self.fetch_data(cluster, scope)
        except BackendError as error:
            return FormData(problem=error.with_hint)

    @property
    def verb(self) -> AnyVerb:
        """The form's docker subcommand: like ``command``, but asserts that it is not ``None``."""
        assert self.command is not None
        return self.command

    @property
    def edits(self) -> bool:
        return self.edit is not None

    @property
    def key_of(self) -> Callable[[Request, Snapshot], Key | None] | None:
        """The function that finds which object a docker command would edit, such as the service to update.

        It is ``None`` if the form creates a new object.
        """
        return self.edit.key_of if self.edit is not None else None
