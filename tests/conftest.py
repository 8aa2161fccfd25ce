"""For all tests."""

import signal

from hypothesis import HealthCheck, settings

# Tests run side by side, so how long an example takes says nothing.
settings.register_profile(
    "side by side", settings.default, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("side by side")

if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
    # A shell without job control starts what runs in the background like this, and children would inherit it: no
    # Ctrl-C would reach them.
    signal.signal(signal.SIGINT, signal.default_int_handler)
