package report

import (
	"bytes"
	"encoding/xml"
	"strings"
	"testing"
)

func TestCurve(t *testing.T) {
	c := Curve{Over: "clients"}
	for i, at := range []int{1, 2000, 16384} {
		r := &Report{Systems: []string{"a<b"}, Rows: []Row{{Name: "put", Results: make([]Result, 1)}}}
		r.Rows[0].Results[0].Add(Sample{PerSecond: []float64{10, 100, 1000}[i]})
		c.Points = append(c.Points, Point{At: at, Report: r})
	}
	var table, picture bytes.Buffer
	if err := c.WriteTable(&table); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(strings.Fields(table.String()), " "); !strings.Contains(got,
		"| put, 2,000 | a<b | 100 |") {
		t.Errorf("the table is %s", got)
	}
	if err := c.WriteSVG(&picture); err != nil {
		t.Fatal(err)
	}
	// The axis goes from 10 to 10,000, in thirds of the height.
	for _, want := range []string{`points="74.0,198.0 230.7,154.7 274.0,111.3"`, ">2k<", ">16Ki<"} {
		if !strings.Contains(picture.String(), want) {
			t.Errorf("the picture lacks %s", want)
		}
	}
	if err := xml.Unmarshal(picture.Bytes(), new(struct{})); err != nil {
		t.Error(err)
	}
}
