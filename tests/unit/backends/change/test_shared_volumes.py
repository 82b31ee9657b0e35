"""Plans and one-off copies agree on which volumes stay on their node."""

import pytest

from backends.change.service.one_off import local_mounts
from backends.model import MountSpec, Service, Snapshot
from backends.state.data.stores import local_data


@pytest.mark.parametrize(
    ("driver", "filesystem", "is_local"),
    [
        *(("local", name, False) for name in ("nfs", "nfs4", "cifs", "smb3", "ceph", "glusterfs")),
        ("rexray", "", False),
        ("local", "ext4", True),
        ("", "", True),
    ],
)
def test_only_a_volume_on_a_nodes_own_disk_is_local(driver: str, filesystem: str, is_local: bool) -> None:
    mount = MountSpec(source="data", target="/data", driver=driver, filesystem=filesystem)
    service = Service(id="s", name="db", mounts=(mount,))
    assert bool(local_data(service, Snapshot())) is is_local
    assert bool(local_mounts(service, Snapshot())) is is_local
