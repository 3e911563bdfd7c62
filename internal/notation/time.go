package notation

import (
	"errors"
	"regexp"
	"strings"
	"time"
)

var (
	errTime = errors.New("it must be a time, such as '10 minutes ago', 14:30, 'yesterday 14:30', " +
		"'2026-05-17 14:30:05' or 2026-05-17T14:30:05Z")
	unixForm = regexp.MustCompile(`^@?(\d{9,10}(?:\.\d+)?)$`)
	oneForm  = regexp.MustCompile(`^an? `)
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
	age, err := Duration(oneForm.ReplaceAllString(strings.TrimSuffix(text, " ago"), "1 "))
	return age, err == nil && age >= 0 && text != "0" && !strings.HasPrefix(text, "+")
}

// Time parses an Age, Unix seconds, or a date and a time of day in the order of RFC 3339. The date
// and the zone default to those of now.
func Time(text string, now time.Time) (time.Time, error) {
	if age, ok := Age(text); ok {
		return now.Add(-age), nil
	}
	text = strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if found := unixForm.FindStringSubmatch(text); found != nil {
		if since, err := time.ParseDuration(found[1] + "s"); err == nil {
			return time.Unix(0, 0).Add(since), nil
		}
	}
	today, yesterday := now.Format(time.DateOnly), now.AddDate(0, 0, -1).Format(time.DateOnly)
	text = strings.NewReplacer("TODAY", today, "YESTERDAY", yesterday).Replace(text)
	if colon := strings.IndexByte(text, ':'); colon == 1 || colon == 2 {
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
		return t, nil
	}
	return time.Time{}, errTime
}

func timeLayouts() []string {
	layouts := []string{time.DateOnly, time.UnixDate, time.RFC1123Z, time.RFC1123}
	for _, clock := range []string{"T15:04:05", " 15:04:05", "T15:04", " 15:04"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07", " Z07:00", " Z0700", " MST"} {
			layouts = append(layouts, time.DateOnly+clock+zone)
		}
	}
	return layouts
}
