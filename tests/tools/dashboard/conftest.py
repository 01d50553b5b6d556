from tests.tools.lib.live.conftest import fast_polling

__all__ = ["fast_polling"]
