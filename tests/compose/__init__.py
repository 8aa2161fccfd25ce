"""What starts and watches piriscale, judged by the tools that read it: systemd, Podman, Mosquitto and promtool.

The slow tests need root, and Debian's prometheus, mmdebstrap, netavark, aardvark-dns and iptables. The base
image is made from Debian's packages once, and kept in `~/.cache/piriscale-images`.
"""
