// Package etcddir reads the data directory of a stopped member of etcd 3.4 to 3.7, and makes a
// snapshot and hashes of it. It never changes the directory.
//
//	member/snap/db       the database, which may lack the last writes
//	member/snap/*.snap   the members at some index; before 3.6 those in the database may be wrong
//	member/wal/*.wal     the log, unless --wal-dir has it
//
// etcd's own packages read the log and apply it. They register metrics process-wide, so package
// embed must not depend on this one. Package etcdfile reads the snapshot.
package etcddir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/kv"
)

// Dir is an open directory. etcd does not start on it before Close.
type Dir struct {
	// State has of Self only the ID and the position. Without a log it has only the position.
	State lifecycle.EtcdState
	db    *database
	log   *raftLog
	files []*os.File
	// unapplied are the entries that bring the database to end.
	unapplied []*raftpb.Entry
	end       lifecycle.EtcdPosition
}

// HasLog reports whether a directory has files of etcd's log.
func HasLog(logDir string) bool { return wal.Exist(logDir) }

// DatabaseIn returns the path of the database in a directory member.
func DatabaseIn(member string) string { return filepath.Join(member, "snap", "db") }

// IsSnapshot reports whether the database is a file of etcdctl snapshot save, which ends with a
// checksum, and so needs no log.
func IsSnapshot(member string) bool {
	info, err := os.Stat(DatabaseIn(member))
	return err == nil && info.Size()%sectorBytes != 0
}

const sectorBytes = 512

// CheckWhole refuses a path member/snap/db if the log beside it has committed entries that the
// database lacks, as after etcd was killed. It accepts any other path.
func CheckWhole(path string) error {
	member := filepath.Join(path, "..", "..")
	logDir := filepath.Join(member, "wal")
	if filepath.Clean(path) != DatabaseIn(member) || IsSnapshot(member) || !HasLog(logDir) {
		return nil
	}
	const asItIs = "A copy of the file in another folder is taken as it is"
	d, err := Open(member, logDir)
	if err != nil {
		return fmt.Errorf("%w. %s", err, asItIs)
	}
	// A single member commits all that it logs, and may be killed before it notes that.
	if d.db.file.Name() != DatabaseIn(member) || d.Committed() > d.db.index ||
		len(d.State.Members) == 1 && d.Unapplied() > 0 {
		err = kv.Invalid("%s lacks the last writes, which only the log in %s has. Start etcd and "+
			"stop it cleanly, or run miruvor etcd on its directory. %s", path, logDir, asItIs)
	}
	return errors.Join(err, d.Close())
}

// Open reads the directory member, and the log in logDir unless that is "". As in etcd, the entries
// since the last snapshot stay in memory.
func Open(member, logDir string) (*Dir, error) {
	d := &Dir{log: &raftLog{}}
	if err := d.read(member, logDir); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	d.unapplied, d.end = d.log.after(d.db.index), d.State.Self.Position
	return d, nil
}

func (d *Dir) read(member, logDir string) error {
	if err := d.openDatabase(DatabaseIn(member)); err != nil {
		return err
	}
	if logDir != "" {
		if err := d.readWithLog(filepath.Join(member, "snap"), logDir); err != nil {
			return err
		}
	}
	if logDir != "" && !d.isRestored() {
		return nil
	}
	at := &d.State.Self.Position
	err := d.db.verify()
	at.Revision, at.RestoredAt = d.db.revision, d.db.info.ModTime().UnixNano()
	return err
}

func (d *Dir) readWithLog(snapDir, logDir string) (err error) {
	if d.log, err = readLog(logDir); err != nil {
		return fmt.Errorf("the log in %s: %w", logDir, err)
	}
	if first := d.log.snapshot.GetIndex(); d.db.index < first {
		// etcd has received the leader's database, and ended before it could rename the file.
		received := filepath.Join(snapDir, fmt.Sprintf("%016x.snap.db", first))
		if err := d.openDatabase(received); err != nil {
			return fmt.Errorf("the database is older than the log in %s: %w", logDir, err)
		}
	}
	d.State.Cluster = lifecycle.EtcdID(d.log.owner.GetClusterID())
	d.State.Self.ID = lifecycle.EtcdID(d.log.owner.GetNodeID())
	d.State.Self.Position = d.log.reconcile(d.db.term, d.db.index)
	d.State.Members, err = d.readMembers(snapDir)
	return err
}

// isRestored reports whether etcd has not run since a restore. Nothing else writes a snapshot
// before the first election.
func (d *Dir) isRestored() bool {
	first := d.log.snapshot
	return first.GetTerm() == 1 && first.GetIndex() == d.db.index && len(d.log.entries) == 0
}

// Unapplied returns the number of entries that only the log has.
func (d *Dir) Unapplied() int { return len(d.unapplied) }

// Export writes a snapshot with all entries of the log applied, and does not sync it. That includes
// those which the member does not know to be committed: a leader may have acknowledged them.
func (d *Dir) Export(to *os.File) error {
	if err := d.db.verify(); err != nil { // bbolt would crash on a damaged file
		return err
	}
	if _, err := io.Copy(to, io.NewSectionReader(d.db.file, 0, d.db.bolt.Bytes())); err != nil {
		return err
	}
	if d.Unapplied() == 0 {
		return nil
	}
	return replay(to.Name(), d.unapplied)
}

// Close releases the directory.
func (d *Dir) Close() (err error) {
	for _, file := range d.files {
		err = errors.Join(err, file.Close())
	}
	return err
}

// database is etcd's bbolt file.
type database struct {
	file *os.File
	info os.FileInfo
	bolt *bolt.File
	// index and term are those of the last entry that it has. etcd 3.4 records no term.
	index, term uint64
	// hasMembers is true if its members are right, as they are from etcd 3.6 on.
	hasMembers bool
	// revision is set by verify.
	revision kv.Revision
}

func (d *Dir) openDatabase(path string) (err error) {
	db := &database{}
	if db.file, err = os.Open(path); err != nil {
		return err
	}
	d.db, d.files = db, append(d.files, db.file)
	if !tryLock(db.file) {
		return kv.Invalid("%s is in use: stop the etcd that runs on it", path)
	}
	if db.info, err = db.file.Stat(); err != nil {
		return err
	}
	if db.bolt, err = bolt.Open(path, db.file, db.info.Size()); err != nil {
		return err
	}
	_, err = db.bolt.Each("meta", func(key, value []byte) error {
		switch name := string(key); {
		case name == "storageVersion":
			db.hasMembers = true
		case name == "consistent_index" && len(value) == 8:
			db.index = binary.BigEndian.Uint64(value)
		case name == "term" && len(value) == 8:
			db.term = binary.BigEndian.Uint64(value)
		}
		return nil
	})
	return err
}

func (db *database) verify() error {
	sum, err := etcdfile.Read(db.file.Name(), db.file, etcdfile.Sink{})
	db.revision = sum.Revision
	return err
}
