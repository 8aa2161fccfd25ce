"""The rules that move limits. Pure: readings and bounds go in, and changes or a refusal come out."""
