from tests.tools.admin.autopilot.conftest import starling  # noqa: F401 - a fixture
