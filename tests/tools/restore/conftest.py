from tests.tools.backup.conftest import (  # noqa: F401 - fixtures
    _shared_redis,
    _shared_starling,
    nodes,
    object_storage,
    redis_nodes,
    seaweedfs,
    server,
    starling_nodes,
)
