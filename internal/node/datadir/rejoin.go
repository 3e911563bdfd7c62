package datadir

import (
	"errors"
	"io"
	"slices"
	"strings"
)

// rejoinFile exists from just before a node sets its own data aside, until it is ready again.
// Without it, the empty directory could found a cluster after a crash. Its first line is the name
// of the folder for the data, and each further one a peer address.
const rejoinFile = ".rejoin"

// BeginRejoin records that a node with DivergedFile is to join peers without its data. It returns
// where ContinueRejoin will keep that.
func (d *Dir) BeginRejoin(peers []string) (to string, err error) {
	if to, err = d.makeAsideDir(); err != nil {
		return "", err
	}
	lines := append([]string{d.FS.PathBase(to)}, peers...)
	return to, d.replaceFile(rejoinFile, []byte(strings.Join(lines, "\n")))
}

// IsRejoining reports whether BeginRejoin was called, and EndRejoin was not.
func (d *Dir) IsRejoining() bool { return d.exists(rejoinFile) }

// ContinueRejoin comes before a start. It moves what is left of the data, and returns the peers to
// join, nil if there is no rejoin. Certificates, marks and the files of others stay.
func (d *Dir) ContinueRejoin() (peers []string, _ error) {
	if !d.IsRejoining() {
		return nil, nil
	}
	f, err := d.FS.Open(d.Join(rejoinFile))
	if err != nil {
		return nil, Explain(d.Path, err)
	}
	data, err := io.ReadAll(f)
	if err := errors.Join(err, f.Close(), CheckUnlocked(d.FS, d.Path)); err != nil {
		return nil, err
	}
	lines := strings.Split(string(data), "\n")
	if err := d.moveDiverged(lines[0]); err != nil {
		return nil, Explain(d.Path, err)
	}
	if desc, err := ReadDescription(d.FS, d.Path); err != nil || desc != nil && desc.Node == 0 {
		return nil, err // an operator has put other data here
	}
	return lines[1:], nil
}

// moveDiverged moves DivergedFile last, so that it tells whether the move is done.
func (d *Dir) moveDiverged(folder string) error {
	if !d.exists(DivergedFile) || d.exists(d.FS.PathJoin(folder, DivergedFile)) {
		return nil
	}
	names := []string{LogDir, EngineDir, FoundersFile, AuthFile, DescriptionFile}
	isMissing := func(name string) bool { return !d.exists(name) }
	if err := d.move(slices.DeleteFunc(names, isMissing), d.Path, d.Join(folder)); err != nil {
		return err
	}
	return d.move([]string{DivergedFile}, d.Path, d.Join(folder))
}

// EndRejoin forgets the peers.
func (d *Dir) EndRejoin() error {
	if !d.IsRejoining() {
		return nil
	}
	return d.FS.Remove(d.Join(rejoinFile))
}
