"""Decodes the swarm's settings from the Engine API (``GET /swarm``)."""

from functools import lru_cache

from backends.model import Swarm
from backends.model.wire import rfc3339
from backends.model.wire.common import ObjectVersion, seconds
from backends.model.wire.lenient import ObjectDecoder, StrList, Wire


class _OrchestrationWire(Wire):
    TaskHistoryRetentionLimit: int | None = None


class _DispatcherWire(Wire):
    HeartbeatPeriod: int = 5_000_000_000


class _CAWire(Wire):
    NodeCertExpiry: int = 0


class _EncryptionWire(Wire):
    AutoLockManagers: bool = False


class _SwarmSpecWire(Wire):
    Orchestration: _OrchestrationWire | None = None
    Dispatcher: _DispatcherWire | None = None
    CAConfig: _CAWire | None = None
    EncryptionConfig: _EncryptionWire | None = None


class _TLSWire(Wire):
    TrustRoot: str = ""


class _SwarmWire(Wire):
    ID: str = ""
    Version: ObjectVersion | None = None
    CreatedAt: str = ""
    UpdatedAt: str = ""
    Spec: _SwarmSpecWire | None = None
    TLSInfo: _TLSWire | None = None
    RootRotationInProgress: bool = False
    DefaultAddrPool: StrList = None
    SubnetSize: int = 0
    DataPathPort: int = 0


_SWARM = ObjectDecoder(_SwarmWire)


@lru_cache(maxsize=4)
def _expires(pem: str) -> float | None:
    """Returns the root certificate's expiry time; ``None`` if it cannot be parsed."""
    if not pem:
        return None
    import ssl

    try:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=pem)
        ends = [c["notAfter"] for c in context.get_ca_certs() if isinstance(c.get("notAfter"), str)]
        return min((float(ssl.cert_time_to_seconds(str(e))) for e in ends), default=None)
    except ssl.SSLError, ValueError:
        return None


def swarm(data: bytes, certificate: bool = True) -> Swarm:
    """Decodes the response to ``GET /swarm``, without the join tokens. Raises ``BadResponse`` if malformed.

    ``certificate=False`` skips parsing the root certificate for its expiry time. The first such parse takes about 10
    ms.
    """
    s = _SWARM.decode(data)
    spec = s.Spec or _SwarmSpecWire()
    limit = spec.Orchestration.TaskHistoryRetentionLimit if spec.Orchestration else None
    return Swarm(
        id=s.ID,
        version=s.Version.Index if s.Version else 0,
        created=rfc3339.parse(s.CreatedAt),
        updated=rfc3339.parse(s.UpdatedAt),
        default_pools=tuple(s.DefaultAddrPool or ()),
        subnet_size=s.SubnetSize or 24,
        data_path_port=s.DataPathPort or 4789,
        task_history=5 if limit is None else limit,
        heartbeat=seconds(spec.Dispatcher.HeartbeatPeriod) if spec.Dispatcher else 5.0,
        cert_expiry=seconds(spec.CAConfig.NodeCertExpiry) if spec.CAConfig else 0.0,
        autolock=bool(spec.EncryptionConfig and spec.EncryptionConfig.AutoLockManagers),
        root_rotation=s.RootRotationInProgress,
        ca_expires=_expires(s.TLSInfo.TrustRoot if s.TLSInfo and certificate else ""),
    )
