#!/bin/sh
# GRUB on each medium: a disk, and the ISO on a stick and on a CD.
EXHAUSTIVE=1 exec tests/boot/bios_test.py
