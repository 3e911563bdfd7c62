//go:build !linux

package main

import "errors"

func isolated() (inside bool, code int, err error) {
	return false, 0, errors.New("network namespaces are Linux's")
}
