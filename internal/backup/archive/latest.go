package archive

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Latest returns the newest of some backups, which are in the order of List. It returns an error
// unless one history includes all others: it never chooses between histories that have forked.
func Latest(where string, files []File) (File, error) {
	if len(files) == 0 {
		return File{}, fmt.Errorf("there is no backup in %s", where)
	}
	histories := byHistory(inOrder(files))
	var ends [][]File
	for _, id := range slices.Sorted(maps.Keys(histories)) {
		if !isContinued(id, histories) {
			ends = append(ends, histories[id])
		}
	}
	if len(ends) != 1 {
		return File{}, errForked(where, ends)
	}
	return newestOf(where, ends[0])
}

// byHistory groups backups, and keeps their order. Earlier releases named no history for a standby,
// and 0.2.0 no founding. Such a backup counts for the history of its cluster's next one.
func byHistory(files []File) map[kv.HistoryID][]File {
	histories, next := map[kv.HistoryID][]File{}, map[Owner]kv.History{}
	for _, f := range slices.Backward(files) {
		h, later := f.History, next[f.Owner]
		if h.ID == 0 {
			h.ID = cmp.Or(kv.HistoryID(f.Founding), kv.HistoryID(f.Cluster))
			if later.ID != 0 && later.Parent != h.ID {
				h = later
			}
		}
		f.History, next[f.Owner], next[Owner{Cluster: f.Cluster}] = h, h, h
		histories[h.ID] = append(histories[h.ID], f)
	}
	for _, group := range histories {
		slices.Reverse(group)
	}
	return histories
}

// isContinued reports whether a child includes all backups of a history. A standby's own backups
// have nothing that it lacked at its promotion, however late it has made them.
func isContinued(parent kv.HistoryID, histories map[kv.HistoryID][]File) bool {
	for _, group := range histories {
		child := group[0]
		isLost := func(f File) bool {
			if f.Owner == child.Owner {
				f.Time = time.Time{}
			}
			return !child.History.Includes(parent, f.Revision, f.Time)
		}
		if !slices.ContainsFunc(histories[parent], isLost) {
			return true
		}
	}
	return false
}

func errForked(where string, ends [][]File) error {
	var lines []string
	for _, group := range ends {
		last, origin := group[len(group)-1], "founded"
		switch h := last.History; {
		case h.LeftAt > 0:
			origin = fmt.Sprintf("restored or promoted at revision %d", int64(h.LeftAt))
		case h.Parent != 0:
			origin = "recovered"
		}
		lines = append(lines, fmt.Sprintf("%s, the newest of %d of a cluster that was %s",
			last.Name, len(group), origin))
	}
	slices.Sort(lines)
	return fmt.Errorf("%s has backups of several clusters or histories, as after a restore or "+
		"a drill. Each may have writes that the others lack, so append the name of one to "+
		"the address: %s", where, strings.Join(lines, "; "))
}

// newestOf returns the newest backup of one history, unless an earlier one is ahead of it.
func newestOf(where string, files []File) (File, error) {
	last := files[len(files)-1]
	for _, f := range slices.Backward(files) {
		switch {
		case f.Revision <= last.Revision:
		case f.Cluster != last.Cluster || f.Founding != last.Founding && f.Founding != 0:
			return File{}, errTwoPrimaries(where, last, f, last)
		case last.Time.After(time.Now()):
			return File{}, fmt.Errorf("%s in %s is dated in the future, and is not the newest "+
				"backup. Choose one from miruvor backup list, such as %s", last.Name, where, f.Name)
		default:
			return File{}, fmt.Errorf("the newest backup in %s is of a cluster that has lost "+
				"writes: it is at revision %d, and an earlier one at %d. Choose one from "+
				"miruvor backup list, such as %s", where, int64(last.Revision),
				int64(f.Revision), f.Name)
		}
	}
	if err := checkOneLine(where, files); err != nil {
		return File{}, err
	}
	return last, nil
}

// checkOneLine returns an error if two clusters of one history have both taken writes, as after a
// fence was disarmed. Then one has made a backup that lacks what the other had saved before.
func checkOneLine(where string, files []File) error {
	latest, earlier := map[kv.ClusterID]File{}, files
	for _, f := range files {
		// A standby may be behind, and its clock may differ.
		settled := f.Time.Add(-followerLagMax - 5*time.Second)
		for ; len(earlier) > 0 && earlier[0].Time.Before(settled); earlier = earlier[1:] {
			latest[earlier[0].Cluster] = earlier[0]
		}
		for _, before := range latest {
			if f.Cluster != before.Cluster && f.Revision < before.Revision {
				return errTwoPrimaries(where, files[len(files)-1], before, f)
			}
		}
	}
	return nil
}

func errTwoPrimaries(where string, last, ahead, behind File) error {
	return fmt.Errorf("two clusters that back up to %s may both have taken writes: %s is later "+
		"than %s, but has a lower revision. Append the name of a backup to the address; the "+
		"newest is %s", where, behind.Name, ahead.Name, last.Name)
}
