package notation

import (
	"testing"
	"time"
)

func TestTime(t *testing.T) {
	now := time.Date(2026, 5, 17, 14, 40, 0, 0, time.FixedZone("CEST", 2*3600))
	for age, texts := range map[time.Duration][]string{
		0: {"now", "0s"},
		10 * time.Minute: {
			"10 minutes ago", "10m", "-10m", "now-10m", "14:30", "today 14:30:00", "12:30 UTC",
			"2026-05-17 14:30", "2026-05-17T12:30:00.000Z", "2026-05-17 13:30:00 +0100",
			"2026-05-17 14:30:00 CEST", "Sun May 17 12:30:00 UTC 2026", "@1779021000",
			"1779021000000", "1779021000000000000", "20260517T123000Z", "May 17 14:30:00",
			"b/miruvor-20260517T123000Z-r7.backup", "Sun May 17 12:30:00 PM UTC 2026",
			"Sun 2026-05-17 14:30:00 CEST", "2026-05-17 05:30:00 -0700 PDT m=+0.5",
			"2026/05/17 14:30:00", "time=2026-05-17T12:30:00.000Z", "[17/May/2026:12:30:00 +0000]",
			"Sun, 17 May 2026 12:30:00 GMT", "Sun, 17 May 2026 13:30:00 +0100",
			"I0517 14:30:00.000000", "0517 14:30:00.000000", "E0517 14:30:00",
		},
		time.Hour:     {"an hour ago"},
		5 * time.Hour: {"9:40"},
		360 * day:     {"May 22 14:40:00"},
		363 * day:     {"W0519 14:40:00.000000"},
		808 * day:     {"I0229 14:40:00.000000"},
		day:           {"yesterday", "Yesterday 14:40", "1 day ago"},
	} {
		for _, text := range texts {
			if got, err := Time(text, now); err != nil || now.Sub(got) != age {
				t.Errorf("%q is %v, %v", text, got, err)
			}
		}
	}
	for _, text := range []string{"", "0", "81234", "+5m", "1M ago", "05/06/2026", "14:30 PST"} {
		if got, err := Time(text, now); err == nil {
			t.Errorf("%q is %v", text, got)
		}
	}
}

func TestTimeOfDayAfterMidnight(t *testing.T) {
	now := time.Date(2026, 5, 17, 0, 10, 0, 0, time.UTC)
	for text, age := range map[string]time.Duration{
		"23:55": 15 * time.Minute, "0:05": 5 * time.Minute, "2:10": -2 * time.Hour,
		"today 23:10": -23 * time.Hour,
	} {
		if got, err := Time(text, now); err != nil || now.Sub(got) != age {
			t.Errorf("%q is %v, %v", text, got, err)
		}
	}
}
