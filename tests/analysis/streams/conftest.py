from tests.analysis.replayed_plans import replayed_plans  # noqa: F401
