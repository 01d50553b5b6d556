from tests.tools.live.conftest import fast_polling

__all__ = ["fast_polling"]
