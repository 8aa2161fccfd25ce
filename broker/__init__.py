"""Message transport: the bus client (the only place that imports paho) and its in-memory twin.

Also Mosquitto's configuration and the managed broker. Handles frames and topics, but not their meaning.
"""
