package repair

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// problemsMax bounds the number of listed problems.
const problemsMax = 1000

// Check verifies the data directory of a stopped node: every checksum in the log and
// the engine, then the consistency of their contents. It changes nothing. It calls
// progress, unless nil, with the bytes done and the total, roughly the size of the
// files.
//
// An error means that it could not check: there is no data directory, a process uses
// it, or its format is newer than this program.
func Check(dir string, progress func(done, total int64)) ([]datadir.Problem, error) {
	return CheckFS(vfs.Default, dir, progress)
}

// CheckFS is Check on any file system.
func CheckFS(
	files vfs.FS, dir string, progress func(done, total int64),
) ([]datadir.Problem, error) {
	c := &checker{fs: datadir.ReadOnlyFS{FS: files}, dir: dir}
	if err := c.run(progress); err != nil && !errors.Is(err, errTooManyProblems) {
		return c.found, err
	}
	return c.found, nil
}

// errTooManyProblems ends a check that has found more problems than it may list.
var errTooManyProblems = errors.New("too many problems")

// checker checks one directory.
type checker struct {
	fs    vfs.FS
	dir   string
	found []datadir.Problem
	desc  *datadir.Description
	// identity is nil if the engine has none.
	identity *member.Identity
	logs     map[kv.ShardID]*raftlog.Group
	engine   engine.Reader
	shards   []*checkedShard
}

func (c *checker) join(part string) string { return c.fs.PathJoin(c.dir, part) }

// report notes a problem.
func (c *checker) report(where, format string, args ...any) error {
	if len(c.found) >= problemsMax {
		c.found = append(c.found, datadir.Problem{
			Where: c.dir, What: "there are more problems; these are the first",
		})
		return errTooManyProblems
	}
	c.found = append(c.found, datadir.Problem{Where: where, What: fmt.Sprintf(format, args...)})
	return nil
}

// reportEach reports all damage that an engine's error lists, or the error itself if it
// lists none.
func (c *checker) reportEach(where string, err error) error {
	list := engine.Damages(err)
	if len(list) == 0 {
		return c.report(where, "%v", err)
	}
	for _, d := range list {
		where := fmt.Sprintf("%s at offset %d", d.File, d.Offset)
		if err := c.report(where, "%s", d.What); err != nil {
			return err
		}
	}
	return nil
}

// damaged reports an error about damage as a problem, and returns other errors.
func (c *checker) damaged(where string, err error) error {
	if errors.Is(err, kv.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		return c.report(where, "%v", err)
	}
	return err
}

func (c *checker) run(tell func(done, total int64)) error {
	lock, err := c.open()
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if p, ok := datadir.DivergenceFS(c.fs, c.dir); ok {
		c.found = append(c.found, p)
	}
	if !c.has(datadir.LogDir) && !c.has(datadir.EngineDir) {
		return nil // the node ended before it made anything else
	}
	p, err := c.measure(tell)
	if err != nil {
		return err
	}
	if err := c.checkLog(); err != nil {
		return err
	}
	p.finish(c.join(datadir.LogDir))
	return c.checkEngine(p)
}

// open checks that this is a data directory and that no process uses it.
func (c *checker) open() (io.Closer, error) {
	if _, err := c.fs.List(c.dir); err != nil {
		return nil, datadir.Explain(c.dir, err)
	}
	desc, err := datadir.ReadDescription(c.fs, c.dir)
	c.desc = desc
	where := c.join(datadir.DescriptionFile) + " at offset 0"
	switch {
	case err != nil:
		err = c.damaged(where, err)
	case desc == nil && !c.exists(datadir.EngineDir) && !c.exists(datadir.LogDir):
		err = datadir.NoDescriptionError(c.dir)
	case desc == nil:
		err = c.report(where, "the file is missing")
	case desc.Recovering != 0:
		err = cmp.Or(desc.CheckReadable(c.dir), desc.RecoveringError(c.dir))
	default:
		err = cmp.Or(desc.CheckReadable(c.dir), desc.CheckEngine(c.dir))
	}
	if err != nil || !c.exists(datadir.LockFile) {
		return io.NopCloser(nil), err
	}
	return datadir.Lock(c.fs, c.dir)
}

func (c *checker) exists(part string) bool {
	_, err := c.fs.Stat(c.join(part))
	return err == nil
}

func (c *checker) checkLog() error {
	dir := c.join(datadir.LogDir)
	groups, problems, err := raftlog.Inspect(c.fs, dir)
	if err != nil {
		return c.damaged(dir, err)
	}
	for _, p := range problems {
		where := fmt.Sprintf("%s at offset %d", p.File, p.Offset)
		if err := c.report(where, "%s", p.What); err != nil {
			return err
		}
	}
	if len(problems) == 0 {
		c.logs = groups
	}
	return nil
}

// CheckEngine checks the files of the engine, and then their contents.
func (c *checker) checkEngine(p *progress) (err error) {
	dir := c.join(datadir.EngineDir)
	e, err := c.openEngine(dir)
	switch {
	case errors.Is(err, kv.ErrInvalid):
		return err
	case err != nil && c.neverHadShards():
		return nil
	case err != nil && !c.exists(datadir.EngineDir):
		return c.report(dir, "the directory is missing")
	case err != nil:
		return c.reportEach(dir, err)
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	if err := e.Check(); err != nil {
		return c.reportEach(dir, err)
	}
	p.finish(dir)
	c.engine = p.reader(e)
	if err := c.checkContents(); err != nil {
		return c.damaged(dir, err)
	}
	p.finish(dir)
	return nil
}

// openEngine opens the engine named in node.json or, if that is missing, the engine
// that wrote the files.
func (c *checker) openEngine(dir string) (engine.Engine, error) {
	name := storage.Pebble
	if c.desc != nil {
		name = c.desc.EngineName()
	} else if found, err := storage.Of(c.fs, dir); err != nil {
		return nil, err
	} else if found != "" {
		name = found
	}
	return storage.Open(name, dir, engine.Options{FS: c.fs, ReadOnly: true})
}

func (c *checker) checkContents() error {
	if err := RefuseRecovering(c.engine, c.dir); err != nil {
		return err
	}
	return inOrder(c.checkIdentity, c.findShards, c.checkPlaces, c.checkMap, c.checkShards,
		c.checkGaps, c.checkLogs)
}

// checkIdentity compares the node's identity in the engine with node.json.
func (c *checker) checkIdentity() error {
	const where = "node identity"
	id, ok, err := member.LoadIdentity(c.engine)
	switch {
	case err != nil:
		return c.damaged(where, err)
	case !ok && !c.neverHadShards():
		return c.report(where, "there is none, but the log holds shards")
	case !ok:
		return nil
	}
	c.identity = &id
	if c.desc == nil {
		return nil
	}
	// The names differ if the node was killed while it was renamed.
	same := id.Node == c.desc.Node || c.desc.Node == 0 && id.Name == c.desc.Name
	if id.Cluster != c.desc.Cluster || !same {
		return c.report(where, "the engine belongs to node %q of cluster %v, %s says %q of %v",
			id.Name, id.Cluster, datadir.DescriptionFile, c.desc.Name, c.desc.Cluster)
	}
	if id.Role != wire.RoleUndecided && !c.has(datadir.LogDir) {
		return c.report(c.join(datadir.LogDir), "the log is gone, but the engine remembers it")
	}
	return nil
}

// neverHadShards reports whether the node ended before it had any shard: the log is
// made first, the engine second.
func (c *checker) neverHadShards() bool {
	return c.logs != nil && len(c.logs) == 0 && c.has(datadir.LogDir)
}

// has reports whether a part of the directory has files in it.
func (c *checker) has(part string) bool {
	names, err := datadir.List(c.fs, c.join(part))
	return err == nil && len(names) > 0
}
