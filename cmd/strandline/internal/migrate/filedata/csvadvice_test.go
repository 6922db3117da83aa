package filedata

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"
)

// TestCSVAdviceWorks follows each kind of advice, and each alternative of it. Every flag must be proposed.
func TestCSVAdviceWorks(t *testing.T) {
	const t1, t2, t3 = " 2024-03-14T10:00:00 ", " 2024-03-14T10:01:00 ", " 2024-03-14T10:02:00 "
	for _, c := range []struct{ text, flags, want string }{
		{"time,m\n2024-03-14 10:00,1\n", "timezone UTC", "m" + t1 + "1"},
		{"time,m\n03/04/2024 10:00Z,1\n", "date-order mdy", "m 2024-03-04T10:00:00 1"},
		{"time,m\n03/04/2024 10:00Z,1\n", "date-order dmy", "m 2024-04-03T10:00:00 1"},
		{"time,m\n3908988800,1\n", "precision s", "m 2093-11-13T22:13:20 1"},
		{"time;m\nT1;1,234\n", "decimal point", "m" + t1 + "1234"},
		{"time;m\nT1;1,234\n", "decimal comma", "m" + t1 + "1.234"},
		{"time,m,m\nT1,1,2\n", "ignore-columns 2", "m" + t1 + "2"},
		{"time,m,m\nT1,1,2\n", "ignore-columns 3", "m" + t1 + "1"},
		{"time,p,p\nT1,1W,TRUE\n", "value-columns 2|ignore-columns 3", "p" + t1 + "1"},
		{"time,time,m\nT1,T2,1\n", "time-column 1|ignore-columns 2", "m" + t1 + "1"},
		{"time,cost $USD,m\nT1,$5,1\n", "value-columns 2", "cost $USD" + t1 + "5|m" + t1 + "1"},
		{",time,m\n0,T1,1\n", "ignore-columns 1", "m" + t1 + "1"},
		{"time,m\nT1,1.5\nT2,ERR\n", "missing-values ERR", "m" + t1 + "1.5"},
		{"time,host,m\nT1,k\xf6ln,1\n", "encoding windows-1252", `m{host="köln"}` + t1 + "1"},
		{"TIMESTAMP,BattV\nTS,Volts\nT1,12\n", "header-line 1", "BattV" + t1 + "12"},
		{"when,a,b\ndatetime,V,W\nT1,1,2\n", "header-line 1", "a" + t1 + "1|b" + t1 + "2"},
		{"Site,Berlin,Roof\ntime,a,b\nT1,1,2\n", "header-line 2", "a" + t1 + "1|b" + t1 + "2"},
		{"time,EAN,m\nT1,541000000000000001,1\n", "label-columns EAN", `m{EAN="541000000000000001"}` + t1 + "1"},
		{"time,bytes\nT1,9007199254740993\n", "value-columns bytes", "bytes" + t1 + "9.007199254740992e+15"},
		{"time,kwh\nT1,0012\nT2,0013\n", "value-columns kwh", "kwh" + t1 + "12|kwh" + t2 + "13"},
		{"time,wind,m\nT1,008,1\nT2,008,2\n", "value-columns wind", "m" + t1 + "1|m" + t2 + "2|wind" + t1 + "8|wind" + t2 + "8"},
		{"time,shop,m\nT1,008,1\n", "label-columns shop", `m{shop="008"}` + t1 + "1"},
		{"time,zip,m\nT1,07,1\nT2,05,2\nT3,09,3\n", "label-columns zip", `m{zip="05"}` + t2 + `2|m{zip="07"}` + t1 + `1|m{zip="09"}` + t3 + "3"},
		{"Date,Time,m\n2024-03-14,5,1\n", "value-columns Time|timezone UTC", "Time 2024-03-14T00:00:00 5|m 2024-03-14T00:00:00 1"},
		{";time;Ort;p;t\n0;03/04/2024 10:00;K\xf6ln;5W;1,234\n", "ignore-columns 1|value-columns p|encoding windows-1252|date-order dmy|timezone UTC|decimal comma",
			`p{Ort="Köln"} 2024-04-03T10:00:00 5|t{Ort="Köln"} 2024-04-03T10:00:00 1.234`},
	} {
		flags := strings.Split(c.flags, "|")
		got, added := followAdvice(t, strings.ReplaceAll(withTimes(c.text), "T3", "2024-03-14T10:02:00Z"), Options{}, flags)
		require.ElementsMatch(t, flags, added, "flags for %s", c.text)
		require.Equal(t, c.want, strings.Join(got, "|"), "samples of %s", c.text)
	}
}

// TestCSVRepeatedHourIsNotBlamedOnAColumn reads local times from Berlin with the wrong flags.
func TestCSVRepeatedHourIsNotBlamedOnAColumn(t *testing.T) {
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	for _, step := range []time.Duration{15 * time.Minute, time.Hour} {
		text, start := "time,power,temp\n", time.Date(2024, 10, 26, 20, 0, 0, 0, time.UTC)
		for i := range 30 {
			text += fmt.Sprintf("%s,%d,%d.5\n", start.Add(time.Duration(i)*step).In(berlin).Format(time.DateTime), 100+i*i, i)
		}
		for _, zone := range []string{"UTC", "+01:00", "America/New_York"} {
			got, added := followAdvice(t, text, Options{Timezone: zone}, []string{"timezone Europe/Berlin"})
			require.Len(t, added, 1, "flags instead of --timezone %s", zone)
			require.Len(t, got, 60)
			require.Equal(t, "power 2024-10-26T20:00:00 100", got[0])

			got, err = readCSV(text, Options{Timezone: zone, RepeatedHour: "later"})
			require.Len(t, got, 60, "samples with the other advice")
			require.ErrorContains(t, err, "overwritten")
		}
		_, err = readCSV(text, Options{Timezone: "Europe/Berlin", RepeatedHour: "earlier"})
		require.ErrorContains(t, err, "overwritten")
		require.NotContains(t, err.Error(), "could be a label")
	}
}

func TestCSVUnstableLabels(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for _, c := range []struct {
		name     string
		cell     func(row int) string
		unstable bool
	}{
		{"id", func(int) string { return fmt.Sprint(90 + random.IntN(10)) }, true},
		{"id", func(i int) string { return fmt.Sprint(99 + count(i%20 != 5)) }, true}, // an idle machine
		{"id", func(i int) string { return fmt.Sprint(90 + i%7) }, true},
		{"reading", func(i int) string { return fmt.Sprintf("%06d", 100+i/10) }, true},
		{"meter", func(i int) string { return fmt.Sprintf("%06d", 100+i/10) }, true},
		{"temp_sensor", func(i int) string { return fmt.Sprintf("%03d", 20+i/10%2) }, true},
		{"message", func(i int) string { return fmt.Sprintf("request %x", i) }, true},
		{"wind", func(int) string { return pick(random, "N", "NE", "E", "SE", "S") }, true},
		{"id", func(int) string { return "7" }, false},
		{"mode", func(i int) string { return []string{"heat", "cool"}[i/10%2] }, false},
		{"place", func(i int) string { return []string{"attic", "cellar", "hall"}[i%3] }, false},
		{"entity_id", func(int) string { return pick(random, "a", "b", "c", "d") }, false},
		{"sensor", func(int) string { return pick(random, "01", "02", "03") }, false},
	} {
		text := tableOf(c.name, c.cell)
		got, added := followAdvice(t, text, Options{}, []string{"label-columns " + c.name})
		require.Equal(t, c.unstable, len(added) > 0, "whether a flag is required for %.200s", text)
		require.Contains(t, got[0], "{"+c.name+"=")
	}
	text := "time,id,host,us\n" // Each host is judged separately.
	for i := range 200 {
		text += fmt.Sprintf("%d,%d,host-%d,0.5\n", 1700000000+i/20, 99+random.IntN(2), i%20)
	}
	got, _ := followAdvice(t, text, Options{}, []string{"value-columns id"})
	require.Len(t, got, 400)
}

func TestCSVTimeFormat(t *testing.T) {
	for _, c := range []struct{ text, format, want string }{
		{"time;m\n14.03.2024 10h05;1\n", "%d.%m.%Y %Hh%M", "2024-03-14T09:05:00"},
		{"Log\nwhen;m\nThu Mar  4 1:2:3.45 PM 2024;1\n", "%a %b %e %I:%M:%S.%f %p %Y", "2024-03-04T12:02:03.45"},
		{"m,stamp\n1,[14/Mar/2024:10:00:00 -0500]\n", "[%d/%b/%Y:%T %z]", "2024-03-14T15:00:00"},
		{"time,m\n240314100000,1\n", "%y%m%d%H%M%S", "2024-03-14T09:00:00"},
		{"Date,Time,m\n2024-074,090501,1\n", "%Y-%j %H%M%S", "2024-03-14T08:05:01"},
		{"Date,Time,m\n2024-03-14,10.05,1\n", "%F %H.%M", "2024-03-14T09:05:00"},
	} {
		_, err := readCSV(c.text, Options{Timezone: "Europe/Berlin"})
		require.ErrorContains(t, err, "--time-format", "advice for %s", c.text)
		got, err := readCSV(c.text, Options{Timezone: "Europe/Berlin", TimeFormat: c.format})
		require.NoError(t, err, c.text)
		require.Equal(t, samples{"m " + c.want + " 1"}, got, c.text)
	}
	for format, want := range map[string]string{
		"%F %Q": `"%Q" is not supported`, "%F %": `"%" is not supported`, "2006-01-02": "expected a year", "%F %I": "%I and %p",
		"%d.%m.%Y": `is not a valid time in the format "%d.%m.%Y"`, "%F": `"2023-02-29" is not a valid time`,
	} {
		_, err := readCSV("time,m\n2023-02-29,1\n", Options{Timezone: "UTC", TimeFormat: format})
		require.ErrorContains(t, err, want, format)
	}
}

func FuzzTimeFormat(f *testing.F) {
	f.Add("%a %b %e %I:%M:%S.%f %p %Y %z %%", "Thu Mar  4 1:2:3.45 PM 2024 +01:00 %")
	f.Add("%y%j", "24366")
	f.Fuzz(func(t *testing.T, text, cell string) {
		format, _ := newTimeFormat(text)
		_, _, parsed := format.parse(cell)
		if _, whole := format.matches(cell); parsed && !whole {
			t.Errorf("%q is parsed in the format %q, but does not match it", cell, format)
		}
	})
}

func TestTextCells(t *testing.T) {
	for text, want := range map[string]string{
		"=\"1\",a, =\"x,y\"\n=\"2\"": "\"1\",a, \"x,y\"\n\"2\"",
		`a="b",=A1,"x,=""y""",=`:     `a="b",=A1,"x,=""y""",=`,
	} {
		for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			got, err := io.ReadAll(newTextCellReader(in, ','))
			require.NoError(t, err)
			require.Equal(t, want, string(got))
		}
	}
}
