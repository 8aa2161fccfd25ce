"""What each release has stored still opens whole. The README says how its files were recorded."""
