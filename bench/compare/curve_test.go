package main

import (
	"strings"
	"testing"
)

func TestPointsOfCurve(t *testing.T) {
	args := strings.Fields("--curve value-bytes=16,4096 --curve keys=900,300 --clients 5")
	o, err := parse(args)
	if err != nil {
		t.Fatal(err)
	}
	points, err := o.curve.points(args)
	if err != nil || len(points) != 2 {
		t.Fatalf("%d points, error %v", len(points), err)
	}
	if s := points[1].shape; s.valueBytes != 4096 || s.keys != 300 || s.clients != 5 {
		t.Errorf("the second point has %+v", s)
	}
}

func TestBadCurves(t *testing.T) {
	for line, want := range map[string]string{
		"--curve rounds=1,2":                    "FLAG=VALUES",
		"--curve keys=1e6":                      `"1e6" is no number`,
		"--curve keys=500,600 --curve shards=1": "as many values as keys",
		"--curve nodes=3,99":                    "--nodes: 99 is not in",
	} {
		err := compare(t.Context(), strings.Fields(line))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}
