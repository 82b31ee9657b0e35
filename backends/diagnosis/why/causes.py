"""Every cause of a service's failure, declared once. The reference page is generated from these declarations."""

from __future__ import annotations

from enum import StrEnum
from typing import Any, NamedTuple, Self


class TaskStage(StrEnum):
    """The stages of a task, in order."""

    NODE = "node"
    ALLOCATION = "allocation"
    SCHEDULING = "scheduling"
    IMAGE = "image"
    MOUNTS = "mounts"
    NETWORKS = "networks"
    START = "start"
    PROGRAM = "program"
    """The first seconds of the process."""
    HEALTH = "health"
    RUNNING = "running"
    """Docker sees no problem, but the program does not work."""
    UPDATE = "update"


class ServiceCauseSpec(NamedTuple):
    id: str
    stage: TaskStage
    symptom: str
    """What the user sees, typically the error message."""
    check: str
    """How the cause is confirmed."""
    fix: str


class ServiceCause(StrEnum):
    """The value is the ID in JSON output."""

    spec: ServiceCauseSpec

    def __new__(cls, id: str, *fields: Any) -> Self:
        cause = str.__new__(cls, id)
        cause._value_, cause.spec = id, ServiceCauseSpec(id, *fields)
        return cause

    # Nodes
    NODE_DOWN = ServiceCauseSpec(
        "node-down",
        TaskStage.NODE,
        "A node is down, and tasks that need it are pending.",
        "Whether its address answers the manager.",
        "Start the machine, or Docker on it.",
    )
    ENGINE_STOPPED = ServiceCauseSpec(
        "engine-stopped",
        TaskStage.NODE,
        "A node is down, but its host answers.",
        "No `dockerd` process runs there.",
        "Starts Docker.",
    )
    NODE_CUT_OFF = ServiceCauseSpec(
        "node-cut-off",
        TaskStage.NODE,
        "A node is down or unreachable, but Docker runs on it.",
        "The firewall rules for TCP port 2377.",
        "Opens the port.",
    )
    NODE_LEFT = ServiceCauseSpec(
        "node-left",
        TaskStage.NODE,
        "A node is down after `docker swarm leave`.",
        "Its engine is in no swarm.",
        "Joins it again.",
    )
    NODE_REJOINED = ServiceCauseSpec(
        "node-rejoined",
        TaskStage.NODE,
        "A host name is listed twice, once as down.",
        "A newer node has the same name and address.",
        "Removes the old entry.",
    )
    MANAGER_LOCKED = ServiceCauseSpec(
        "manager-locked",
        TaskStage.NODE,
        "A manager is unreachable after a restart.",
        "Its engine reports that it is locked.",
        "Run `docker swarm unlock`.",
    )
    NODE_CERTIFICATE = ServiceCauseSpec(
        "node-certificate",
        TaskStage.NODE,
        "`certificate has expired or is not yet valid`",
        "The engine's swarm error and its clock.",
        "Set the clock, or join again.",
    )
    NODE_INACTIVE = ServiceCauseSpec(
        "node-inactive",
        TaskStage.NODE,
        "`node not available for new tasks`",
        "The node is drained or paused.",
        "Activates it.",
    )

    # Allocation
    NETWORK_FULL = ServiceCauseSpec(
        "network-full",
        TaskStage.ALLOCATION,
        "Tasks stay `New`, or `ip addresses may be exhausted`.",
        "The addresses of tasks, virtual IPs and nodes.",
        "Moves the services to a larger network, or scales down.",
    )
    NO_SUBNET = ServiceCauseSpec(
        "no-subnet",
        TaskStage.ALLOCATION,
        "Tasks stay `New`.",
        "A network has no subnet, because of an overlap or exhausted pools.",
        "Moves the services to a free subnet.",
    )
    ALLOCATOR_STUCK = ServiceCauseSpec(
        "allocator-stuck",
        TaskStage.ALLOCATION,
        "Tasks stay `New`, although their networks have room.",
        "None.",
        "None. Replace the tasks, or restart the leader.",
    )

    # Scheduling
    MISSING_LABEL = ServiceCauseSpec(
        "missing-label",
        TaskStage.SCHEDULING,
        "`scheduling constraints not satisfied`",
        "No suitable node has the label.",
        "Labels a node, preferably the one where the service ran.",
    )
    WRONG_CONSTRAINT = ServiceCauseSpec(
        "wrong-constraint",
        TaskStage.SCHEDULING,
        "`scheduling constraints not satisfied`",
        "A node has a similar key or value, or has a new ID.",
        "Corrects the constraint.",
    )
    UNMET_CONSTRAINT = ServiceCauseSpec(
        "unmet-constraint",
        TaskStage.SCHEDULING,
        "`scheduling constraints not satisfied`",
        "No node meets a constraint, or all of them at once.",
        "Removes the constraint.",
    )
    RESERVATION = ServiceCauseSpec(
        "reservation",
        TaskStage.SCHEDULING,
        "`insufficient resources`",
        "Each node's memory, CPUs and generic resources, and who reserves them.",
        "Reserves an amount that fits.",
    )
    HOST_PORT_HELD = ServiceCauseSpec(
        "host-port-held",
        TaskStage.SCHEDULING,
        "`host-mode port already in use`",
        "Which service holds the port.",
        "Publishes another port, or scales down.",
    )
    MAX_PER_NODE = ServiceCauseSpec(
        "max-per-node",
        TaskStage.SCHEDULING,
        "`max replicas per node limit exceed`",
        "The replicas on each eligible node.",
        "Raises the limit.",
    )
    UNSUPPORTED_PLATFORM = ServiceCauseSpec(
        "unsupported-platform",
        TaskStage.SCHEDULING,
        "`unsupported platform`",
        "The platforms of the image and the nodes.",
        "Sets an image that you name.",
    )
    MISSING_PLUGIN = ServiceCauseSpec(
        "missing-plugin",
        TaskStage.SCHEDULING,
        "`missing plugin`",
        "The log, volume and network drivers of each node.",
        "Changes the log driver. Otherwise install the plugin.",
    )
    NOT_RESCHEDULED = ServiceCauseSpec(
        "not-rescheduled", TaskStage.SCHEDULING, "`no suitable node`", "A node fits.", "`--force`."
    )

    # Image
    IMAGE_ONLY_LOCAL = ServiceCauseSpec(
        "image-only-local",
        TaskStage.IMAGE,
        "`No such image` on some nodes, or an older build of a deploy tool runs there.",
        "Another node has the image, and the registry lookup fails.",
        "Copies the image with `dnet-tui copy-image`, and says how to avoid that after each build.",
    )
    IMAGE_NOT_FOUND = ServiceCauseSpec(
        "image-not-found",
        TaskStage.IMAGE,
        "`No such image`, `manifest unknown`.",
        "Asks the registry, and looks for similar local images.",
        "Sets the previous or a similar image.",
    )
    DIGEST_GONE = ServiceCauseSpec(
        "digest-gone",
        TaskStage.IMAGE,
        "`No such image` with a digest.",
        "The registry has the tag, but not the digest.",
        "Resolves the tag again.",
    )
    REGISTRY_LOGIN = ServiceCauseSpec(
        "registry-login",
        TaskStage.IMAGE,
        "`No such image`, `pull access denied`.",
        "Asks the registry without and with your login.",
        "Updates with `--with-registry-auth`.",
    )
    REGISTRY_UNREACHABLE = ServiceCauseSpec(
        "registry-unreachable",
        TaskStage.IMAGE,
        "`No such image`.",
        "Asks the registry from the node.",
        "Tells whether DNS, the proxy or the connection fails.",
    )
    REGISTRY_ON_LOCALHOST = ServiceCauseSpec(
        "registry-on-localhost",
        TaskStage.IMAGE,
        "`No such image: localhost:…`.",
        "Only the manager reaches the registry.",
        "Pins the service to the manager.",
    )
    REGISTRY_NOT_TRUSTED = ServiceCauseSpec(
        "registry-not-trusted",
        TaskStage.IMAGE,
        "`No such image`, `x509`.",
        "The node finds plain HTTP or an invalid certificate.",
        "Names the setting or CA file.",
    )
    REGISTRY_RATE_LIMIT = ServiceCauseSpec(
        "registry-rate-limit",
        TaskStage.IMAGE,
        "`No such image`, `toomanyrequests`.",
        "Asks the registry from the node.",
        "Sends your login.",
    )
    WRONG_PLATFORM = ServiceCauseSpec(
        "wrong-platform",
        TaskStage.IMAGE,
        "`exec format error`, `no matching manifest`.",
        "Compares the manifest, image and program with the node.",
        "Pins the service, or names the build option.",
    )
    NODE_DISK_FULL = ServiceCauseSpec(
        "node-disk-full",
        TaskStage.IMAGE,
        "`no space left on device` before the start.",
        "Reads the node's free space.",
        "Prunes untagged images.",
    )
    IMAGE_PULLING = ServiceCauseSpec(
        "image-pulling", TaskStage.IMAGE, "A task stays in `preparing`.", "None.", "Shows how to watch the pull."
    )
    PULL_FAILED = ServiceCauseSpec(
        "pull-failed",
        TaskStage.IMAGE,
        "Any other failed pull.",
        "Asks the registry and the node.",
        "Retries, if the image is available now.",
    )

    # Mounts
    BIND_SOURCE_MISSING = ServiceCauseSpec(
        "bind-source-missing",
        TaskStage.MOUNTS,
        "`bind source path does not exist`.",
        "Looks on other nodes, and for similar names.",
        "Creates the directory, corrects the path or pins the service.",
    )
    MOUNT_TYPE_MISMATCH = ServiceCauseSpec(
        "mount-type-mismatch",
        TaskStage.MOUNTS,
        "`not a directory` while mounting.",
        "Checks whether the source is a directory.",
        "Corrects the source or target.",
    )
    MOUNT_POINT_READ_ONLY = ServiceCauseSpec(
        "mount-point-read-only",
        TaskStage.MOUNTS,
        "`read-only file system` while mounting.",
        "Finds the enclosing mount.",
        "Makes that mount writable.",
    )
    MOUNT_INVALID = ServiceCauseSpec(
        "mount-invalid",
        TaskStage.MOUNTS,
        "`invalid mount`, `duplicate mount point`, a secret's non-numeric owner.",
        "Finds it in the spec.",
        "Replaces the mount.",
    )
    MOUNT_PROPAGATION = ServiceCauseSpec(
        "mount-propagation",
        TaskStage.MOUNTS,
        "`not a shared mount`.",
        "The engine has checked the node's mounts.",
        "Makes the node's mount shared.",
    )
    VOLUME_OPTIONS_STALE = ServiceCauseSpec(
        "volume-options-stale",
        TaskStage.MOUNTS,
        "`error while mounting volume`.",
        "The node's volume has other options than the spec.",
        "Uses a new volume name.",
    )
    VOLUME_MOUNT_FAILED = ServiceCauseSpec(
        "volume-mount-failed",
        TaskStage.MOUNTS,
        "An NFS, CIFS or plugin volume fails.",
        "Reads the kernel's error and the options.",
        "Names what to correct, or sets `volume-nocopy`.",
    )
    DATA_LEFT_BEHIND = ServiceCauseSpec(
        "data-left-behind",
        TaskStage.MOUNTS,
        "A task runs with an empty or stale volume.",
        "The replica used another node's copy before.",
        "Pins the service to that node.",
    )
    VOLUME_SPLIT = ServiceCauseSpec(
        "volume-split",
        TaskStage.MOUNTS,
        "Services do not see each other's files.",
        "They use one local volume on different nodes.",
        "Run them on one node.",
    )

    # Networks
    HOST_PORT_IN_USE = ServiceCauseSpec(
        "host-port-in-use",
        TaskStage.NETWORKS,
        "`address already in use`, `port is already allocated`.",
        "Finds the container or process.",
        "Stops the container, or publishes another port.",
    )
    NODE_SUBNET_OVERLAP = ServiceCauseSpec(
        "node-subnet-overlap",
        TaskStage.NETWORKS,
        "`Pool overlaps with other one`.",
        "Compares the subnets with the node's networks.",
        "Moves the services to a free subnet.",
    )
    NODE_NETWORK_MISSING = ServiceCauseSpec(
        "node-network-missing",
        TaskStage.NETWORKS,
        "A macvlan network's configuration or parent is missing.",
        "Reads the manager's configuration.",
        "Creates it on the node.",
    )
    NODE_NETWORK_STALE = ServiceCauseSpec(
        "node-network-stale",
        TaskStage.NETWORKS,
        "`file exists`, `No chain/target/match`, a missing bridge.",
        "Lists the node's VXLAN interfaces.",
        "Deletes the leftover, or restarts the engine.",
    )
    NODE_NETWORK_FULL = ServiceCauseSpec(
        "node-network-full",
        TaskStage.NETWORKS,
        "`no available IPv4 addresses` on a node.",
        "The engine names the network.",
        "Tells which network to enlarge.",
    )

    # Start of the process
    COMMAND_MALFORMED = ServiceCauseSpec(
        "command-malformed",
        TaskStage.START,
        "`executable file not found`, `no command specified`.",
        "The command is one word, an option or shell syntax.",
        "Rewrites the command.",
    )
    EXECUTABLE_MISSING = ServiceCauseSpec(
        "executable-missing",
        TaskStage.START,
        "`not found`, exit 127.",
        "Searches the container, its `PATH` and its mounts.",
        "Corrects the command, `PATH` or mount.",
    )
    NOT_EXECUTABLE = ServiceCauseSpec(
        "not-executable",
        TaskStage.START,
        "`permission denied`, exit 126.",
        "Reads the file's type and mode.",
        "Sets the mode, or calls the interpreter.",
    )
    SCRIPT_ENCODING = ServiceCauseSpec(
        "script-encoding",
        TaskStage.START,
        "`no such file or directory` for an existing script.",
        "Finds CRLF or a byte order mark.",
        "Converts the file.",
    )
    INTERPRETER_MISSING = ServiceCauseSpec(
        "interpreter-missing",
        TaskStage.START,
        "`no such file or directory` for an existing program.",
        "Looks for its interpreter or ELF loader.",
        "Calls another interpreter.",
    )
    NO_SHEBANG = ServiceCauseSpec(
        "no-shebang",
        TaskStage.START,
        "`exec format error`.",
        "The file is text without `#!`.",
        "Calls the interpreter.",
    )
    LIBRARY_MISSING = ServiceCauseSpec(
        "library-missing",
        TaskStage.START,
        "`error while loading shared libraries`.",
        "Looks for the library in the container.",
        "Sets `LD_LIBRARY_PATH`, if it is there.",
    )
    UNKNOWN_USER = ServiceCauseSpec(
        "unknown-user",
        TaskStage.START,
        "`unable to find user` or group.",
        "Reads the image's accounts.",
        "Sets a numeric ID.",
    )
    BAD_WORKDIR = ServiceCauseSpec(
        "bad-workdir",
        TaskStage.START,
        "The working directory is rejected.",
        "The engine has checked the path.",
        "Corrects `--workdir`.",
    )
    LOG_DRIVER = ServiceCauseSpec(
        "log-driver",
        TaskStage.START,
        "`failed to initialize logging driver`, `unknown log opt`.",
        "Reads the driver's options.",
        "Corrects them, or logs locally.",
    )
    SETTING_REJECTED = ServiceCauseSpec(
        "setting-rejected",
        TaskStage.START,
        "A sysctl, ulimit, capability, limit, hostname or signal is rejected.",
        "Finds it in the spec.",
        "Corrects or removes it.",
    )
    BAD_TEMPLATE = ServiceCauseSpec(
        "bad-template",
        TaskStage.START,
        "`failed to expand templated config` or secret.",
        "Finds it in the spec.",
        "Names the faulty expression.",
    )

    # The program's first seconds
    OUT_OF_MEMORY = ServiceCauseSpec(
        "out-of-memory",
        TaskStage.PROGRAM,
        "Exit 137.",
        "The container's `OOMKilled` and the memory limit.",
        "Raises the limit.",
    )
    HEAP_FULL = ServiceCauseSpec(
        "heap-full",
        TaskStage.PROGRAM,
        "`Java heap space`, `JavaScript heap out of memory`",
        "The heap option in the spec.",
        "Raises it.",
    )
    PIDS_LIMIT = ServiceCauseSpec(
        "pids-limit",
        TaskStage.PROGRAM,
        "`can't fork`, `unable to create native thread`",
        "The service has a PID limit.",
        "Raises it.",
    )
    ULIMIT = ServiceCauseSpec(
        "ulimit",
        TaskStage.PROGRAM,
        "`Too many open files`, `memory is not locked`",
        "The service's ulimits.",
        "Raises the ulimit.",
    )
    MAP_COUNT = ServiceCauseSpec(
        "max-map-count", TaskStage.PROGRAM, "`vm.max_map_count is too low`", "None.", "Sets it on the node."
    )
    TMPFS_FULL = ServiceCauseSpec(
        "tmpfs-full",
        TaskStage.PROGRAM,
        "`No space left on device`",
        "The path is in `/dev/shm` or a limited tmpfs.",
        "Mounts a larger tmpfs.",
    )
    NO_SPACE = ServiceCauseSpec(
        "no-space",
        TaskStage.PROGRAM,
        "`No space left on device`",
        "`df` on the node.",
        "Prunes unused images, unless the path is on other storage.",
    )
    ILLEGAL_INSTRUCTION = ServiceCauseSpec(
        "illegal-instruction", TaskStage.PROGRAM, "Exit 132.", "None.", "Sets an image for older CPUs."
    )
    KILLED = ServiceCauseSpec(
        "killed", TaskStage.PROGRAM, "Exit 137 without a known OOM kill.", "None.", "Stop what sends the signal."
    )
    VARIABLE_MISSING = ServiceCauseSpec(
        "variable-missing",
        TaskStage.PROGRAM,
        "`NAME is not set`, `KeyError`",
        "The variable is absent, empty or misspelled.",
        "Sets it.",
    )
    VARIABLE_INVALID = ServiceCauseSpec(
        "variable-invalid",
        TaskStage.PROGRAM,
        "An error about a variable or its value.",
        "It has literal quotes, a `$` expression or a `_FILE` twin.",
        "Corrects or removes it.",
    )
    BAD_ARGUMENT = ServiceCauseSpec(
        "bad-argument",
        TaskStage.PROGRAM,
        "`unknown option`",
        "The spec has the option.",
        "Removes it, or separates it from its value.",
    )
    CONFIG_SYNTAX = ServiceCauseSpec(
        "config-syntax",
        TaskStage.PROGRAM,
        "A parser's error.",
        "The file exists. Its line is shown.",
        "Attaches a corrected config.",
    )
    SECRET_NOT_ATTACHED = ServiceCauseSpec(
        "secret-not-attached",
        TaskStage.PROGRAM,
        "No such file in `/run/secrets`.",
        "The service's secrets.",
        "Attaches the secret.",
    )
    WRONG_TARGET = ServiceCauseSpec(
        "wrong-target",
        TaskStage.PROGRAM,
        "`No such file`",
        "A config, secret or bind mount of a similar name is elsewhere.",
        "Sets its target.",
    )
    WRONG_WORKDIR = ServiceCauseSpec(
        "wrong-workdir", TaskStage.PROGRAM, "`No such file`", "The file is in another directory.", "Sets `--workdir`."
    )
    NOT_IN_MOUNT = ServiceCauseSpec(
        "not-in-mount",
        TaskStage.PROGRAM,
        "`No such file`",
        "A mount covers the path, and lacks the file.",
        "Removes a mount that hides the program.",
    )
    DATA_ON_OTHER_NODE = ServiceCauseSpec(
        "data-on-other-node",
        TaskStage.PROGRAM,
        "`No such file` in a local mount.",
        "Another node has the volume, or ran the service.",
        "Moves the service there.",
    )
    DIRECTORY_FOR_FILE = ServiceCauseSpec(
        "directory-for-file",
        TaskStage.PROGRAM,
        "`Is a directory`",
        "The mount is a directory.",
        "Replaces it with a config.",
    )
    FILE_MISSING = ServiceCauseSpec(
        "file-missing",
        TaskStage.PROGRAM,
        "`No such file`, `No module named`",
        "The container lacks the file.",
        "Attaches a config, or you rebuild the image.",
    )
    PERMISSION_DENIED = ServiceCauseSpec(
        "permission-denied",
        TaskStage.PROGRAM,
        "`Permission denied`",
        "The file's owner and mode exclude the user.",
        "Changes the owner, or else the user.",
    )
    USER_REFUSED = ServiceCauseSpec(
        "user-refused", TaskStage.PROGRAM, "`cannot be run as root`", "None.", "Sets `--user`."
    )
    MODE_TOO_OPEN = ServiceCauseSpec(
        "mode-too-open", TaskStage.PROGRAM, "`permissions are too open`", "The file's mode.", "Restricts it."
    )
    READ_ONLY = ServiceCauseSpec(
        "read-only",
        TaskStage.PROGRAM,
        "`Read-only file system`",
        "The spec makes the path read-only.",
        "Makes it writable.",
    )
    CAPABILITY = ServiceCauseSpec(
        "capability",
        TaskStage.PROGRAM,
        "`Operation not permitted`",
        "The service lacks the operation's capability.",
        "Adds it.",
    )
    DEVICE = ServiceCauseSpec(
        "device",
        TaskStage.PROGRAM,
        "No such file in `/dev`.",
        "Nothing is mounted there.",
        "Run a container with `--device` instead.",
    )
    PRIVILEGED_PORT = ServiceCauseSpec(
        "privileged-port",
        TaskStage.PROGRAM,
        "`bind: permission denied`",
        "The host network or a sysctl protects low ports.",
        "Changes the user or the sysctl.",
    )
    LISTEN_CONFLICT = ServiceCauseSpec(
        "listen-conflict",
        TaskStage.PROGRAM,
        "`Address already in use` in the log.",
        "The service uses the host network.",
        "Keeps its tasks apart, or you free the port.",
    )
    LISTEN_ADDRESS = ServiceCauseSpec(
        "listen-address",
        TaskStage.PROGRAM,
        "`Cannot assign requested address`",
        "The spec has the address.",
        "Replaces it with 0.0.0.0.",
    )
    DOCKER_SOCKET = ServiceCauseSpec(
        "docker-socket",
        TaskStage.PROGRAM,
        "An error about `docker.sock`.",
        "The mounts, and the socket's group.",
        "Adds the mount or the group.",
    )
    DOCKER_API_VERSION = ServiceCauseSpec(
        "docker-api-version",
        TaskStage.PROGRAM,
        "`client version is too old`",
        "`DOCKER_API_VERSION` has that version.",
        "Sets a supported one.",
    )
    NEEDS_MANAGER = ServiceCauseSpec(
        "needs-manager",
        TaskStage.PROGRAM,
        "`This node is not a swarm manager`",
        "The task ran on a worker.",
        "Constrains it to managers.",
    )
    DATA_LOCKED = ServiceCauseSpec(
        "data-locked",
        TaskStage.PROGRAM,
        "`Unable to lock`",
        "A running task has the same mount.",
        "Sets one replica, `stop-first` or another volume.",
    )
    STALE_LOCK = ServiceCauseSpec(
        "stale-lock",
        TaskStage.PROGRAM,
        "`already running`, `lock file exists`",
        "The file exists, and no running task has the mount.",
        "Deletes the file.",
    )
    DATA_VERSION = ServiceCauseSpec(
        "data-version",
        TaskStage.PROGRAM,
        "`database files are incompatible`",
        "For PostgreSQL, `PG_VERSION`.",
        "Sets the image that wrote the data.",
    )
    DATA_NOT_EMPTY = ServiceCauseSpec(
        "data-not-empty", TaskStage.PROGRAM, "`directory exists but is not empty`", "None.", "Uses a subdirectory."
    )
    SPLIT_SCRIPT = ServiceCauseSpec(
        "split-script", TaskStage.PROGRAM, "An immediate exit.", "Several words follow `sh -c`.", "Joins them."
    )
    NO_TERMINAL = ServiceCauseSpec(
        "no-terminal", TaskStage.PROGRAM, "Exit 0.", "The command is a bare shell or interpreter.", "Adds `--tty`."
    )
    DAEMONIZES = ServiceCauseSpec(
        "daemonizes",
        TaskStage.PROGRAM,
        "Exit 0.",
        "The command starts a server in the background.",
        "Keeps it in the foreground.",
    )
    FINISHES = ServiceCauseSpec(
        "finishes", TaskStage.PROGRAM, "Exit 0, again and again.", "None.", "Restarts only on failure."
    )

    DATA_DAMAGED = ServiceCauseSpec(
        "data-damaged",
        TaskStage.PROGRAM,
        "`Bad file format`, `could not locate a valid checkpoint record`",
        "None.",
        "Says how to restore or repair the data.",
    )
    PROGRAM_LIMIT = ServiceCauseSpec(
        "program-limit",
        TaskStage.PROGRAM,
        "`too many clients`, `WORKER TIMEOUT`",
        "None.",
        "Names the program's own setting, and where it is set.",
    )
    PROGRAM_SETUP = ServiceCauseSpec(
        "program-setup",
        TaskStage.PROGRAM,
        "Another well-known error, such as `UnsupportedClassVersionError`.",
        "None.",
        "Says what to change.",
    )

    # Names and ports that the program cannot reach
    NO_SHARED_NETWORK = ServiceCauseSpec(
        "no-shared-network", TaskStage.PROGRAM, "A service's name does not resolve.", "Both specs.", "Adds the network."
    )
    UNKNOWN_NAME = ServiceCauseSpec(
        "unknown-name",
        TaskStage.PROGRAM,
        "A typo or a `container_name`.",
        "Docker's DNS names.",
        "Corrects it, or adds an alias.",
    )
    DESKTOP_HOST_NAME = ServiceCauseSpec(
        "desktop-host-name", TaskStage.PROGRAM, "`host.docker.internal` is unknown.", "The spec.", "`--host-add`."
    )
    CONNECTS_TO_LOCALHOST = ServiceCauseSpec(
        "connects-to-localhost", TaskStage.PROGRAM, "`localhost` refuses.", "A peer has the port.", "Uses its name."
    )
    FIXED_ADDRESS = ServiceCauseSpec(
        "fixed-address",
        TaskStage.PROGRAM,
        "An overlay address does not answer.",
        "The spec.",
        "Uses the service's name.",
    )
    DEPENDENCY_PORT = ServiceCauseSpec(
        "dependency-port", TaskStage.PROGRAM, "A service refuses.", "Its sockets and published ports.", "Uses its port."
    )
    DEPENDENCY_ON_LOOPBACK = ServiceCauseSpec(
        "dependency-on-loopback", TaskStage.PROGRAM, "A service refuses.", "Its sockets.", "Binds it to 0.0.0.0."
    )
    DEPENDENCY_DOWN = ServiceCauseSpec(
        "dependency-down",
        TaskStage.PROGRAM,
        "A service is unreachable.",
        "It has no running task.",
        "That service's fix.",
    )
    STARTED_TOO_EARLY = ServiceCauseSpec(
        "started-too-early",
        TaskStage.PROGRAM,
        "No restart attempts are left.",
        "The server started later.",
        "Restarts it.",
    )
    INTERNAL_NETWORK = ServiceCauseSpec(
        "internal-network",
        TaskStage.PROGRAM,
        "An outside host is unreachable.",
        "Its networks.",
        "Adds another network.",
    )
    OWN_DNS_SERVER = ServiceCauseSpec(
        "own-dns-server",
        TaskStage.PROGRAM,
        "An outside name does not resolve.",
        "None; the spec has `--dns`.",
        "Removes it.",
    )
    UNREACHABLE = ServiceCauseSpec(
        "unreachable", TaskStage.PROGRAM, "Any other failed connection.", "None.", "Names the trace to run."
    )
    LOGIN_REJECTED = ServiceCauseSpec(
        "login-rejected", TaskStage.PROGRAM, "`authentication failed`.", "Both specs' passwords.", "Sets the variable."
    )
    UNKNOWN_DATABASE = ServiceCauseSpec(
        "unknown-database",
        TaskStage.PROGRAM,
        "No such database or role.",
        "The server's variables.",
        "Uses that name, or `createdb`.",
    )
    NO_CA_BUNDLE = ServiceCauseSpec(
        "no-ca-bundle", TaskStage.PROGRAM, "`unknown authority`.", "The image's files.", "Mounts the node's CA bundle."
    )
    UNTRUSTED_CERTIFICATE = ServiceCauseSpec(
        "untrusted-certificate", TaskStage.PROGRAM, "`self-signed certificate`.", "None.", "Says how to add the CA."
    )

    # Health check
    CHECK_FORM = ServiceCauseSpec(
        "check-form", TaskStage.HEALTH, "Shell syntax in the exec form.", "The check's words.", "Uses the shell form."
    )
    CHECK_NO_SHELL = ServiceCauseSpec(
        "check-no-shell", TaskStage.HEALTH, "`/bin/sh: no such file`.", "The image's files.", "Exec form, or no check."
    )
    CHECK_TOOL_MISSING = ServiceCauseSpec(
        "check-tool-missing", TaskStage.HEALTH, "`curl: not found`.", "The image's files.", "Uses a tool that it has."
    )
    CHECK_NOT_EXECUTABLE = ServiceCauseSpec(
        "check-not-executable",
        TaskStage.HEALTH,
        "The script cannot run.",
        "Its mode and first line.",
        "Runs it in a shell.",
    )
    CHECK_PROXY = ServiceCauseSpec(
        "check-proxy", TaskStage.HEALTH, "The check goes to a proxy.", "The variables.", "Unsets `http_proxy` for it."
    )
    CHECK_LOGIN = ServiceCauseSpec(
        "check-login", TaskStage.HEALTH, "`NOAUTH`, `Access denied`.", "The check's output.", "Passes the password."
    )
    CHECK_TLS = ServiceCauseSpec(
        "check-tls",
        TaskStage.HEALTH,
        "A TLS error.",
        "The check's output.",
        "Changes the scheme, or skips verification.",
    )
    CHECK_HTTP_STATUS = ServiceCauseSpec(
        "check-http-status", TaskStage.HEALTH, "An HTTP error.", "The check's output.", "Another path, or a port test."
    )
    CHECK_TIMEOUT = ServiceCauseSpec(
        "check-timeout", TaskStage.HEALTH, "`exceeded timeout`.", "The check's output.", "Raises the timeout."
    )
    CHECK_PORT = ServiceCauseSpec(
        "check-port",
        TaskStage.HEALTH,
        "The check is refused.",
        "Sockets and published ports.",
        "Uses the program's port.",
    )
    CHECK_ADDRESS = ServiceCauseSpec(
        "check-address", TaskStage.HEALTH, "The check is refused.", "The sockets.", "Uses the container's address."
    )
    CHECK_IPV6 = ServiceCauseSpec(
        "check-ipv6", TaskStage.HEALTH, "The check is refused on `::1`.", "The sockets.", "Uses 127.0.0.1."
    )
    OWN_NAME = ServiceCauseSpec(
        "own-name",
        TaskStage.HEALTH,
        "Its own name does not resolve.",
        "It has a health check.",
        "127.0.0.1, or `--hostname`.",
    )
    HEALTH_DEADLOCK = ServiceCauseSpec(
        "health-deadlock",
        TaskStage.HEALTH,
        "Two services wait for each other.",
        "Both diagnoses.",
        "Removes one check.",
    )
    SLOW_START = ServiceCauseSpec(
        "slow-start", TaskStage.HEALTH, "It is stopped while it starts.", "None.", "Sets a longer start period."
    )
    CHECK_INTERVAL = ServiceCauseSpec(
        "check-interval", TaskStage.HEALTH, "It stays `starting`.", "The check's interval.", "Shortens it."
    )
    CHECK_FAILS = ServiceCauseSpec(
        "check-fails",
        TaskStage.HEALTH,
        "`unhealthy container`.",
        "The check's output.",
        "Rolls back.",
    )

    # Running, but not working
    PORT_CLOSED = ServiceCauseSpec(
        "port-closed",
        TaskStage.RUNNING,
        "A published or routed port refuses connections.",
        "The sockets.",
        "Leads the port to the one on which the program listens.",
    )
    ON_LOOPBACK = ServiceCauseSpec(
        "on-loopback",
        TaskStage.RUNNING,
        "The program answers only inside its container.",
        "The sockets.",
        "Binds it to 0.0.0.0.",
    )
    CACHED_ADDRESS = ServiceCauseSpec(
        "cached-address",
        TaskStage.RUNNING,
        "A proxy fails since its upstream was updated.",
        "The address is that of an ended task.",
        "Restarts the client.",
    )
    MEMORY_NEAR_LIMIT = ServiceCauseSpec(
        "memory-near-limit",
        TaskStage.RUNNING,
        "None yet, or slow responses.",
        "It uses 90% of its limit, without cached files.",
        "Raises the limit.",
    )
    CPU_THROTTLED = ServiceCauseSpec(
        "cpu-throttled",
        TaskStage.RUNNING,
        "Slow responses.",
        "Its limit has stopped it in half of its active time, and still does.",
        "Raises the limit.",
    )
    REPEATED_ERROR = ServiceCauseSpec(
        "repeated-error",
        TaskStage.RUNNING,
        "Any other error that keeps repeating in the log.",
        "None.",
        "None. The error is quoted.",
    )

    # Updates and restarts
    START_FIRST_BLOCKED = ServiceCauseSpec(
        "start-first-blocked",
        TaskStage.UPDATE,
        "An update never ends, and its new task is pending.",
        "The new task would fit without the old one.",
        "Switches to `stop-first`.",
    )
    UPDATE_STRANDED = ServiceCauseSpec(
        "update-stranded",
        TaskStage.UPDATE,
        "An update never finishes.",
        "Its new task's node is down.",
        "Restarts the update.",
    )
    SLOW_STOP = ServiceCauseSpec(
        "slow-stop",
        TaskStage.UPDATE,
        "The new task waits while the old one keeps running.",
        "The old task was told to stop.",
        "Kills its container.",
    )
    UPDATE_PAUSED = ServiceCauseSpec(
        "update-paused",
        TaskStage.UPDATE,
        "`update paused due to failure or early termination`",
        "The new tasks have been running since.",
        "Resumes the update.",
    )
    RECOVERING = ServiceCauseSpec("recovering", TaskStage.UPDATE, "It runs again.", "The tasks' lifetimes.", "None.")
    ONE_SHOT_UPDATE = ServiceCauseSpec(
        "one-shot-update",
        TaskStage.UPDATE,
        "An update pauses when its task finishes.",
        "The exit code is 0, and the task is meant to end.",
        "Lets updates continue.",
    )
    NOT_RESTARTED = ServiceCauseSpec(
        "not-restarted",
        TaskStage.UPDATE,
        "A replica is missing after a clean exit or a drain.",
        "The restart condition and attempts.",
        "Lifts the restriction.",
    )
    LONG_DELAY = ServiceCauseSpec(
        "long-delay",
        TaskStage.UPDATE,
        "An update or restart seems to hang.",
        "The update delay or restart delay.",
        "Shortens it.",
    )
    NO_HISTORY = ServiceCauseSpec(
        "no-history",
        TaskStage.UPDATE,
        "Tasks restart without an error.",
        "No earlier task is kept.",
        "Raises the task history limit.",
    )
    TASK_HANGS = ServiceCauseSpec(
        "task-hangs",
        TaskStage.UPDATE,
        "A task stays `Assigned`.",
        "None.",
        "None. Restart the node's engine.",
    )
    STOPPED = ServiceCauseSpec(
        "stopped",
        TaskStage.UPDATE,
        "The service has no tasks.",
        "It is scaled to 0, or its stack was stopped.",
        "Starts it.",
    )

    # No rule applies
    UNEXPLAINED = ServiceCauseSpec(
        "unexplained",
        TaskStage.PROGRAM,
        "Any other failure.",
        "None. The last log lines and the last change are shown.",
        "Rolls back, if the previous spec worked.",
    )
