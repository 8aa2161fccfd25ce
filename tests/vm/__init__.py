"""Tests on booted Debian machines.

`build_image.sh` makes a release into a disk, and `checkout` this tree into a second one. `machine` boots them.
`columns` lists the machines and their Podman services, and `fleet` does all jobs of one machine in one boot.
`guest` runs inside. `reader` types the commands of the manual.
"""
