package datadir

import (
	"errors"
	"io"
	"slices"
	"strings"
)

// rejoinFile has a peer address on each line, from just before a node sets its own data aside until
// it has joined again. Without it, the empty directory could found a cluster after a crash.
const rejoinFile = ".rejoin"

// SetDataAside is SetContentsAside for a node that goes on to join peers. Certificates, marks and
// the files of others stay.
func (d *Dir) SetDataAside(peers []string) (to string, err error) {
	if err := d.replaceFile(rejoinFile, []byte(strings.Join(peers, "\n"))); err != nil {
		return "", err
	}
	if to, err = d.makeAsideDir(); err != nil {
		return "", err
	}
	names := []string{LogDir, EngineDir, FoundersFile, AuthFile, DivergedFile, DescriptionFile}
	isMissing := func(name string) bool { return !d.exists(name) }
	return to, d.move(slices.DeleteFunc(names, isMissing), d.Path, to)
}

// PeersToRejoin returns those of SetDataAside, if the directory has had no node since.
func (d *Dir) PeersToRejoin() ([]string, error) {
	if !d.exists(rejoinFile) || d.exists(DescriptionFile) {
		return nil, nil
	}
	f, err := d.FS.Open(d.Join(rejoinFile))
	if err != nil {
		return nil, Explain(d.Path, err)
	}
	data, err := io.ReadAll(f)
	return strings.Split(string(data), "\n"), errors.Join(err, f.Close())
}

// EndRejoin forgets the peers.
func (d *Dir) EndRejoin() error {
	if !d.exists(rejoinFile) {
		return nil
	}
	return d.FS.Remove(d.Join(rejoinFile))
}
