"""One advice from many vehicles.

`stored` reads them from bundles and data folders, and `live` from the fleet's broker. `rows` adds them up, one
vehicle at a time, and `tables` prints the result.
"""
