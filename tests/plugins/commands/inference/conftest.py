import pytest


@pytest.fixture(autouse=True)
def _always_clean(clean_environment: None) -> None:
    """Also for tests that call `main` themselves."""
