"""The scenes of the emulated board. They look at the kernel and the broker, and import nothing of piriscale."""
