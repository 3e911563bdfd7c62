package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// size is a cluster of --sizes.
type size struct{ nodes, shards int }

func (s size) String() string { return fmt.Sprintf("%dx%d", s.nodes, s.shards) }

// addSizes takes a value of --sizes.
func (o *options) addSizes(list string) error {
	for word := range strings.SplitSeq(list, ",") {
		left, right, _ := strings.Cut(word, "x")
		nodes, err := strconv.Atoi(left)
		shards, err2 := strconv.Atoi(right)
		if err != nil || err2 != nil {
			return fmt.Errorf("%q is not NODESxSHARDS, such as 3x9", word)
		}
		if slices.Contains(o.sizes, size{nodes, shards}) {
			return fmt.Errorf("%q is there twice", word)
		}
		o.sizes = append(o.sizes, size{nodes, shards})
	}
	return nil
}

// subject is one of the clusters that take turns.
type subject struct {
	title, name string // in the report, and of its system
	*options
}

// subjects returns each system, in each size if there are sizes.
func (o *options) subjects() (all []subject) {
	for _, name := range o.systems {
		if len(o.sizes) == 0 {
			all = append(all, subject{name, name, o})
		}
		for _, s := range o.sizes {
			if takesEtcdFlags(name) && s.shards > 1 {
				continue
			}
			sized := *o
			sized.nodes, sized.shards = s.nodes, s.shards
			all = append(all, subject{name + "-" + s.String(), name, &sized})
		}
	}
	return all
}

// checkSubjects checks the options of each cluster.
func (o *options) checkSubjects() error {
	if len(o.sizes) > 0 && len(o.curve) > 0 {
		return errors.New("--sizes and --curve exclude each other")
	}
	if o.linkMbit > 0 && (len(o.sizes) == 0 || o.roundTripMillis > 0 || o.withTLS) {
		return errors.New("--link-mbit needs --sizes, and excludes --round-trip-ms and --tls")
	}
	all := o.subjects()
	if len(all) == 0 {
		return errors.New("--sizes: etcd needs a size with one shard")
	}
	for _, s := range all {
		if err := s.check(); err != nil {
			return fmt.Errorf("--sizes: %s: %w", s.title, err)
		}
	}
	return nil
}
