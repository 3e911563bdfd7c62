package node

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

var (
	corruptCount = flag.Int("corrupt", 0, "number of directories to corrupt at random, else a few")
	// The seed of a failure repeats it, with -corrupt 1.
	corruptFirst = flag.Uint64("corrupt-first", 1, "seed of the first")
	corruptOnly  = flag.String("corrupt-only", "", "only files whose names hold that")
)

// TestCorruptFiles damages random files of a node's directory. A node that starts on it
// must have all that was acknowledged, or refuse and name a file and an offset. Then
// the check must find the damage as well.
func TestCorruptFiles(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	count := cmp.Or(*corruptCount, suite.Size(6, 24))
	dirs := saveDirs(t)
	tally := map[string]int{}
	for seed := *corruptFirst; seed < *corruptFirst+uint64(count); seed++ {
		rng := rand.New(rand.NewPCG(seed, 0))
		e := dirs[rng.IntN(len(dirs))]
		r := &corruption{of: e, rng: rng, files: maps.Clone(e.files)}
		did := r.corrupt()
		if did == "" {
			continue
		}
		what := fmt.Sprintf("seed %d %s, %d shards: %s", seed, e.name, e.shards, did)
		end := e.judge(t, what, r)
		tally[kindOf(r.name)+": "+end]++
	}
	for _, line := range slices.Sorted(maps.Keys(tally)) {
		t.Log(line, tally[line])
	}
}

// corrupt damages one file, or several, and says how.
func (r *corruption) corrupt() string {
	count := 1
	if r.rng.IntN(4) == 0 {
		count += 1 + r.rng.IntN(3)
	}
	var did []string
	for range count {
		r.name = (&savedDir{files: r.files}).pick(r.rng)
		if count > 1 && isNote(r.name) {
			continue // a note and the file it describes must not both be damaged
		}
		if what := corruptions[r.rng.IntN(len(corruptions))](r); what != "" {
			did = append(did, r.name+" "+what)
		}
	}
	return strings.Join(did, ", ")
}

// isNote reports whether a file only describes other files.
func isNote(name string) bool {
	return strings.HasSuffix(name, "/SYNCED") || strings.HasSuffix(name, "/TABLES")
}

// pick returns a file. Each kind of file has the same chance.
func (e *savedDir) pick(rng *rand.Rand) string {
	byKind := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(e.files)) {
		if strings.Contains(name, *corruptOnly) {
			byKind[kindOf(name)] = append(byKind[kindOf(name)], name)
		}
	}
	kinds := slices.Sorted(maps.Keys(byKind))
	names := byKind[kinds[rng.IntN(len(kinds))]]
	return names[rng.IntN(len(names))]
}

// judge checks the damaged files and starts a node on them. It returns how that ended.
func (e *savedDir) judge(t *testing.T, what string, r *corruption) string {
	t.Helper()
	problems, err := repair.CheckFS(diskWith(t, r.files), savedDirPath, nil)
	found := fmt.Sprint(problems, err)
	sound := err == nil && len(problems) == 0
	var refused, wrong error
	for range 3 { // on a busy machine a whole directory may take more than a request's time
		refused, wrong = e.reopen(t.Context(), diskWith(t, r.files))
		if !errors.Is(refused, kv.ErrTimeout) {
			break
		}
	}
	switch {
	case wrong != nil:
		t.Errorf("%s: %v; the check says %s", what, wrong, found)
		return "wrong"
	case refused == nil && sound:
		return "whole, nothing found"
	case refused == nil:
		return "whole, and found"
	case sound:
		t.Errorf("%s: the check finds nothing, but the node says %v", what, refused)
	case !errors.Is(refused, kv.ErrCorrupt), !namesPlace(refused.Error()), !namesPlace(found):
		t.Errorf("%s: refused with %v; the check says %s", what, refused, found)
	}
	return "refused, and found"
}

// namesPlace reports whether a text names a file of the directory and an offset.
func namesPlace(text string) bool {
	return strings.Contains(text, savedDirPath+"/") && strings.Contains(text, "at offset ")
}
