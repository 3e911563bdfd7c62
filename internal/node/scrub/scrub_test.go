package scrub

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

func TestProcessThatRunsLessThanAnIntervalMakesARound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := 0
		s := &Scrubber{Interval: 24 * time.Hour, Files: func() ([]engine.File, error) {
			rounds++
			return nil, nil
		}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if s.Run(ctx); rounds != 1 {
			t.Errorf("it has made %d rounds", rounds)
		}
	})
}
