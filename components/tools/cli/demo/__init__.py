"""`piriscale demo`: a slow application in a container gets more CPU while it runs, and becomes fast."""
