package ctl

import (
	"testing"
	"time"
)

func TestSlowSinceATime(t *testing.T) {
	now := time.Date(2026, 5, 17, 14, 40, 0, 0, time.UTC)
	for since, want := range map[string]time.Duration{
		"": 0, "0": 0, "0s": 0, "10m": 10 * time.Minute, "14:30": 10 * time.Minute,
		"an hour ago": time.Hour, "15:00": 1, "2020-01-01": 365 * 24 * time.Hour,
	} {
		if got, err := slowAge(since, now); err != nil || got != want {
			t.Errorf("%q is %v, %v", since, got, err)
		}
	}
	if _, err := slowAge("soon", now); err == nil {
		t.Error("soon is a time")
	}
}
