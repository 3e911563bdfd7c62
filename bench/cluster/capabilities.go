package cluster

import (
	"fmt"
	"os/exec"
	"slices"

	"golang.org/x/sys/unix"
)

// dropCapabilities makes a command run without capabilities, as the Helm chart's containers do. A
// server that root starts would otherwise have all, and could tune what its users' servers can't.
func dropCapabilities(cmd *exec.Cmd) error {
	var own [2]unix.CapUserData
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	if err := unix.Capget(&header, &own[0]); err != nil {
		return fmt.Errorf("cluster: capget: %w", err)
	}
	if own[0].Permitted|own[1].Permitted == 0 {
		return nil
	}
	setpriv, err := exec.LookPath("setpriv")
	if err != nil {
		return fmt.Errorf("cluster: dropping capabilities needs util-linux: %w", err)
	}
	drop := []string{setpriv, "--bounding-set=-all", "--inh-caps=-all", "--no-new-privs", cmd.Path}
	cmd.Path, cmd.Args = setpriv, slices.Concat(drop, cmd.Args[1:])
	return nil
}
