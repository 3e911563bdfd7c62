package kv

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestRouteTellsEachDetourWhenTheFirstWaitBegan(t *testing.T) {
	first, none := time.Unix(1, 0), time.Time{}
	starts := []time.Time{none, first, none, time.Unix(2, 0)}
	var told []time.Time
	err := Route(func() error {
		return &Detour{Cause: ErrFenced, At: starts[len(told)], Wait: func(since time.Time) error {
			if told = append(told, since); len(told) == len(starts) {
				return ErrTimeout
			}
			return nil
		}}
	})
	if !errors.Is(err, ErrTimeout) || !slices.Equal(told, []time.Time{none, first, first, first}) {
		t.Errorf("got %v, after waits since %v", err, told)
	}
}

func TestRouteDoesNotRepeatAWrappedDetour(t *testing.T) {
	uncertain := fmt.Errorf("%w: %w", ErrUncertain, &Detour{Cause: ErrFenced})
	if err := Route(func() error { return uncertain }); !errors.Is(err, ErrUncertain) {
		t.Errorf("got %v", err)
	}
}
