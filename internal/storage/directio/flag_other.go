//go:build !linux

package directio

// directFlag is 0: all writes are ordinary ones.
const directFlag = 0
