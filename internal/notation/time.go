package notation

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/lazy"
)

var (
	errTime = errors.New("it must be a time, such as '10 minutes ago', 14:30, 'yesterday 14:30', " +
		"'2026-05-17 14:30:05' or 2026-05-17T14:30:05Z")
	// unixForm is in seconds, milliseconds, microseconds or nanoseconds.
	unixForm = lazy.Regexp(`^@?(?:(\d{9,10}(?:\.\d+)?)|(\d{10})(\d{3}|\d{6}|\d{9}))$`)
	// basicForm is in the names of backups.
	basicForm = lazy.Regexp(`(?:^|[-/])(\d{8}T\d{6}Z)(?:$|[-.])`)
	// decoration is what logs and programs print around a time.
	decoration = lazy.Regexp(
		`^TIME=|^["\[]|["\]]$| M=[+-][\d.]+$|^(MON|TUE|WED|THU|FRI|SAT|SUN),? `)
	// klogForm is that of Kubernetes' logs: a level, the month and the day, and a time of day.
	klogForm    = lazy.Regexp(`^[IWEF]?(\d{4} \d\d:\d\d:\d\d(?:\.\d+)?)$`)
	namedOffset = lazy.Regexp(`( [+-]\d{4}) [A-Z]+$`)
	oneForm     = lazy.Regexp(`^an? `)
)

// Age parses a time that is relative to now, such as "10 minutes ago", "-10m", "10m" or "now".
func Age(text string) (age time.Duration, ok bool) {
	text = strings.TrimSpace(text)
	switch strings.ToLower(text) {
	case "now":
		return 0, true
	case "yesterday":
		return day, true
	}
	text = strings.TrimPrefix(strings.TrimPrefix(text, "now"), "-")
	age, err := Duration(oneForm().ReplaceAllString(strings.TrimSuffix(text, " ago"), "1 "))
	return age, err == nil && age >= 0 && text != "0" && !strings.HasPrefix(text, "+")
}

// Time parses an Age, a Unix time, the name of a backup, or a date and a time of day as logs and
// common programs print them. The date and the zone default to those of now. Without a year, it
// is the last such time. Without a date, it is yesterday's if that is nearer than today's.
func Time(text string, now time.Time) (time.Time, error) {
	if age, ok := Age(text); ok {
		return now.Add(-age), nil
	}
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if found := unixForm().FindStringSubmatch(text); found != nil {
		seconds := cmp.Or(found[1], found[2]+"."+found[3])
		if since, err := time.ParseDuration(seconds + "s"); err == nil {
			return time.Unix(0, 0).Add(since), nil
		}
	}
	if found := basicForm().FindStringSubmatch(text); found != nil {
		text = found[1]
	}
	text = namedOffset().ReplaceAllString(decoration().ReplaceAllString(text, ""), "$1")
	if found := klogForm().FindStringSubmatch(text); found != nil {
		if t, err := time.ParseInLocation("0102 15:04:05", found[1], now.Location()); err == nil {
			return inLastYear(t, now.Add(day)), nil // the log may be of another zone
		}
	}
	today, yesterday := now.Format(time.DateOnly), now.AddDate(0, 0, -1).Format(time.DateOnly)
	text = strings.NewReplacer("TODAY", today, "YESTERDAY", yesterday).Replace(text)
	colon := strings.IndexByte(text, ':')
	isTimeOfDay := colon == 1 || colon == 2
	if isTimeOfDay {
		text = today + " " + text
	}
	for _, layout := range timeLayouts() {
		t, err := time.ParseInLocation(layout, text, now.Location())
		if err != nil {
			continue
		}
		// Go takes a zone that it does not know for UTC.
		if zone, _ := t.Zone(); t.Location() != now.Location() && zone != "" && zone != "UTC" &&
			zone != "GMT" {
			return t, errors.New("its zone is not known here: write an offset, such as +02:00")
		}
		if t.Year() == 0 {
			t = inLastYear(t, now.Add(day))
		}
		// A time that is a few hours ahead is rather a mistake of zone, so it stays ahead.
		if isTimeOfDay && t.Sub(now) > day/2 {
			t = t.AddDate(0, 0, -1)
		}
		return t, nil
	}
	return time.Time{}, errTime
}

// inLastYear moves t from the year 0 to the last one that has its date, and is not after limit.
func inLastYear(t, limit time.Time) time.Time {
	for year := limit.Year(); ; year-- {
		if moved := t.AddDate(year, 0, 0); moved.Month() == t.Month() && !moved.After(limit) {
			return moved
		}
	}
}

func timeLayouts() []string {
	layouts := []string{
		time.DateOnly, "20060102T150405Z07", "2006/01/02 15:04:05", "02/Jan/2006:15:04:05 -0700",
		"Jan 2 15:04:05", "Jan 2 15:04:05 2006", "Jan 2 15:04:05 MST 2006",
		"Jan 2 3:04:05 PM MST 2006", "2 Jan 2006 15:04:05 -0700", "2 Jan 2006 15:04:05 MST",
		"2 Jan 15:04:05 MST 2006", "2 Jan 2006 3:04:05 PM MST",
	}
	for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " MST"} {
			layouts = append(layouts, time.DateOnly+clock+zone)
		}
	}
	return layouts
}

// TTL parses a time to live, in seconds or as a Duration. It returns whole seconds, rounded up.
func TTL(text string) (int64, error) {
	seconds, err := Whole(text)
	if err != nil {
		var d time.Duration
		if d, err = Duration(text); d > 0 {
			seconds = int64((d-1)/time.Second) + 1
		}
	}
	if err != nil || seconds <= 0 {
		return 0, errors.New("it must be positive: seconds, or a duration such as 10m")
	}
	return seconds, nil
}
