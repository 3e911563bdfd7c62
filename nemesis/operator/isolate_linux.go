package main

import "github.com/miruvor/miruvor/internal/testing/netlab"

// isolated keeps other programs from the ports of stopped nodes, and ends all nodes with this one.
func isolated() (inside bool, code int, err error) { return netlab.Isolated() }
