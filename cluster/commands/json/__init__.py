"""The JSON commands, with the replies and errors of RedisJSON 2.8."""

import starling.cluster.store.json.value_type  # noqa: F401 - importing it declares the type
