package etcdimport

import "github.com/miruvor/miruvor/internal/kv"

// change has all changes of one revision of the source, each key once.
type change struct {
	revision kv.Revision
	batch
}

// changesOf groups events by revision. It leaves out the keys that the part skips.
func (p *part) changesOf(events []kv.Event) (changes []change) {
	for events := range kv.ByRevision(events) {
		c := change{revision: events[0].KV.ModRevision}
		for _, e := range events {
			switch {
			case p.skips(e.KV.Key):
			case e.Deleted:
				c.delete(e.KV.Key)
			default:
				c.put(&e.KV)
			}
		}
		changes = append(changes, c)
	}
	return changes
}
