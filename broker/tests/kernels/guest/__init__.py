"""What runs inside an emulated machine. machine.py describes its lines to the host."""
