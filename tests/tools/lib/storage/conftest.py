from tests.support.faulty_s3 import faulty_s3  # noqa: F401 - a fixture
