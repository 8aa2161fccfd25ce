"""Changes the limits of the systemd unit around a quadlet's container, and keeps the owner's edits in force."""
