"""The pairs, by subject. The releases' processes import these modules too, so they import nothing of piriscale."""
