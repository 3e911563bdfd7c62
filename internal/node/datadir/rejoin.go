package datadir

import (
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
)

// rejoinFile exists from the time at which a node's data is set aside, until it is ready again.
// Without it, the empty directory could found a cluster. Its first line is the name of the folder
// for data that is still to be moved, and each further one a peer address.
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

// LeavePeers makes the next node in a directory whose data is set aside join peers. was is the
// directory from before, whose owner gets what is new.
func (d *Dir) LeavePeers(peers []string, was fs.FileInfo) error {
	err := d.make()
	if err == nil {
		err = d.replaceFile(rejoinFile, []byte("\n"+strings.Join(peers, "\n")))
	}
	if err != nil {
		return Explain(d.Path, err)
	}
	return errors.Join(giveTo(d.Join(rejoinFile), was), giveTo(d.Path, was))
}

// IsRejoining reports whether a rejoin has begun, and EndRejoin was not called.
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
	names := slices.Clone(dataParts)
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
