package filedata

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

func readCSV(text string, o Options) (samples, error) {
	got, _, err := readAll(strings.NewReader(text), CSV, o)
	return got, err
}

// layouts all contain the same two samples. T1 and T2 stand for the times.
var layouts = map[string]string{
	"wide":             "time,host,temp\nT1,a,1234.5\nT2,b,-2\n",
	"long":             "time,metric,host,value\nT1,temp,a,1234.5\nT2,temp,b,-2\n",
	"reversed":         "value,host,name,timestamp\n1234.5,a,temp,T1\n-2,b,temp,T2\n",
	"selector cells":   "series,time,value\n\"temp{host=\"\"a\"\"}\",T1,1234.5\n\"temp{host=\"\"b\"\"}\",T2,-2\n",
	"selector headers": "Time,\"temp{host=\"\"a\"\"}\",\"temp{host=\"\"b\"\"}\"\r\nT1,1234.5,\r\nT2,,-2\r\n",
	"semicolons":       "time;host;temp\nT1;a;1.234,5\nT2;b;\u22122\n",
	"tabs":             "time\thost\tother\ttemp\nT1\ta\t\t1\u00a0234,5\nT2\tb\tN/A\t-2\n",
	"quoted comma":     "time,host,temp\nT1,a,\"1234,5\"\nT2,b,-2\n",
	"thousands":        "time, host, temp\nT1, a , \"1,234.5\"\nT2, b, -2E0\n",
	"separator line":   "sep=|\ntime|host|temp\nT1|a|1234.5\nT2|b|-2\n",
	"title":            "Report \"Q1\",,\nDate,2024-01-01,\nSerial,123456789,2\n,,\ntime,host,temp,\nUTC,,°C\n\nT1,a,1234.5,\n,,\nT2,b,-2\n,,,\n",
	"unknown names":    "Date,March\n\nSite,Berlin\nwhen,host,temp\nT1,a,1234.5\nT2,b,-2\n",
	"concatenated":     "time,host,temp\nT1,a,1234.5\ntime,host,temp\nT2,b,-2",
	"byte-order marks": "time,host,temp\nT1,a,1234.5\n\ufefftime,host,temp\nT2,b,-2",
	"short rows":       "time,host,temp,other\nT1,a,1234.5\nT2,b,-2\nT2,c\n",
}

func withTimes(text string) string {
	return strings.NewReplacer("T1", "2024-03-14T10:00:00Z", "T2", "2024-03-14T10:01:00Z").Replace(text)
}

func TestCSVLayouts(t *testing.T) {
	for name, text := range layouts {
		got, err := readCSV(withTimes(text), Options{})
		require.NoError(t, err, name)
		require.Equal(t, samples{`temp{host="a"} 2024-03-14T10:00:00 1234.5`, `temp{host="b"} 2024-03-14T10:01:00 -2`}, got, name)
	}
}

func TestCSVTimes(t *testing.T) {
	berlin := Options{Timezone: "Europe/Berlin"}
	for _, c := range []struct {
		cell, want string
		o          Options
	}{
		{"2024-03-14T10:00:00.1239+05:30", "2024-03-14T04:30:00.123", berlin},
		{"2024-03-14 10:00:00 -0100", "2024-03-14T11:00:00", Options{}},
		{"2024/07/14 10:00", "2024-07-14T08:00:00", berlin},
		{"2024-03-14", "2024-03-13T23:00:00", berlin},
		{"03.04.2024 24:00", "2024-04-03T23:00:00", Options{Timezone: "+01:00"}},
		{"3/14/24 12:30 AM", "2024-03-13T23:30:00", berlin},
		{"14/03/2024 1:30:05\u202fPM", "2024-03-14T12:30:05", berlin},
		{"04/04/2024", "2024-04-03T22:00:00", berlin},
		{"03/04/2024", "2024-03-03T23:00:00", Options{Timezone: "Europe/Berlin", DateOrder: "mdy"}},
		{"03/04/99", "1999-04-03T00:00:00", Options{Timezone: "UTC", DateOrder: "dmy"}},
		{"26.12.20 10:00", "2020-12-26T10:00:00", Options{Timezone: "UTC", DateOrder: "dmy"}},
		{"26.12.20 10:00", "2026-12-20T10:00:00", Options{Timezone: "UTC", DateOrder: "ymd"}},
		{"03.04.99", "1999-04-03T00:00:00", Options{Timezone: "UTC"}},
		{"14-Mar-24", "2024-03-13T23:00:00", berlin},
		{"March 4, 2024 10:00 UTC", "2024-03-04T10:00:00", Options{}},
		{"202403141000", "2024-03-14T10:00:00", Options{Timezone: "UTC", DateOrder: "ymd"}},
		{"1700000000,25", "2023-11-14T22:13:20.25", Options{}},
		{"1700000000001", "2023-11-14T22:13:20.001", Options{}},
		{"1700000000001999999", "2023-11-14T22:13:20.001", Options{}},
		{"2024031424", "2024-03-15T00:00:00", Options{Timezone: "UTC", DateOrder: "ymd"}},
		{"202403142400", "2024-03-15T00:00:00", Options{Timezone: "UTC", DateOrder: "ymd"}},
		{"133444736001239999", "2023-11-14T22:13:20.123", Options{Precision: "filetime"}},
		{"133444736000000000", "1974-03-25T11:58:56", Options{Precision: "ns"}},
		{"631152000", "1990-01-01T00:00:00", Options{}},
		{"631152000000", "1990-01-01T00:00:00", Options{}},
		{"2024-03-14\u00a010:00\u00a0UTC", "2024-03-14T10:00:00", Options{}},
		{"-5", "1969-12-31T23:59:55", Options{Precision: "s"}},
		{"45365.4166666667", "2024-03-14T09:00:00", Options{Precision: "serial", Timezone: "Europe/Berlin"}},
		{"2024-10-27 02:30", "2024-10-27T00:30:00", Options{Timezone: "Europe/Berlin", RepeatedHour: "earlier"}},
		{"2024-10-27 02:30", "2024-10-27T01:30:00", Options{Timezone: "Europe/Berlin", RepeatedHour: "later"}},
	} {
		got, err := readCSV("time;m\n"+c.cell+";1\n", c.o)
		require.NoError(t, err, c.cell)
		require.Equal(t, samples{"m " + c.want + " 1"}, got, c.cell)
	}
}

func TestCSVColumns(t *testing.T) {
	const at = " 2024-03-14T10:00:00 "
	for _, c := range []struct {
		text string
		o    Options
		want samples
	}{
		{"Date,Time (UTC),m\n2024-03-14,10:00,1\n", Options{}, samples{"m" + at + "1"}},
		{"time,zip,sensor_id,m\nT1,01234,7,1.234\n", Options{}, samples{`m{sensor_id="7", zip="01234"}` + at + "1.234"}},
		{"time,metric,code,value\nT1,m,200,1\n", Options{}, samples{`m{code="200"}` + at + "1"}},
		{"time,value\nT1,1\n", Options{Metric: "m", Labels: labels.FromStrings("a", "b")}, samples{`m{a="b"}` + at + "1"}},
		{"time,a,b\nT1,1,TRUE\n", Options{Metric: "m", ValueColumns: []string{"B"}}, samples{"m_a" + at + "1", "m_b" + at + "1"}},
		{",time,n,kind,v\n0,T1,5,m,1\n", Options{IgnoreColumns: []string{"1"}, LabelColumns: []string{"n"}, MetricColumn: "kind"}, samples{`m{n="5"}` + at + "1"}},
		{"time;a;b\nT1;1.234;0,5\n", Options{}, samples{"a" + at + "1234", "b" + at + "0.5"}},
		{"time;a\nT1;1,234\n", Options{Decimal: "comma"}, samples{"a" + at + "1.234"}},
		{"time,room,class,m\nT1,1A,5xx,1\nT1,2B,2xx,2\n", Options{}, samples{`m{class="2xx", room="2B"}` + at + "2", `m{class="5xx", room="1A"}` + at + "1"}},
		{"time,peer,m\nT1,10.0.0.1,1.234\nT1,192.168.178.101,2\n", Options{}, samples{`m{peer="10.0.0.1"}` + at + "1.234", `m{peer="192.168.178.101"}` + at + "2"}},
		{"time;a;b\nT1;1.234.567.890;1.234\n", Options{}, samples{"a" + at + "1.23456789e+09", "b" + at + "1234"}},
		{"time,metric,value\nT1,a,21.5 °C\nT1,b,48%\nT1,c,3\n", Options{}, samples{"a" + at + "21.5", "b" + at + "48", "c" + at + "3"}},
		{"time;a;b;c;d\nT1;($1.234,5);-3 m³/h;1,5e3W;7-\n", Options{ValueColumns: []string{"a", "b", "c", "d"}},
			samples{"a" + at + "-1234.5", "b" + at + "-3", "c" + at + "1500", "d" + at + "-7"}},
		{"time;a;b;c;d\nT1;-999;-999,00;err;-999,5\n", Options{MissingValues: []string{"-999", "ERR"}}, samples{"d" + at + "-999.5"}},
		{"time,a,b\nT1,(2.5),29.9 in Hg\nT2,1,\n", Options{ValueColumns: []string{"a", "b"}}, samples{"a" + at + "-2.5", "a 2024-03-14T10:01:00 1", "b" + at + "29.9"}},
		{"time,a,b\nT1,1.234.567,\"0,5\"\n", Options{}, samples{"a" + at + "1.234567e+06", "b" + at + "0.5"}},
		{"time,state,m\nT1,unknown,1\nT1,on,2\n", Options{}, samples{`m{state="on"}` + at + "2", `m{state="unknown"}` + at + "1"}},
		{"a|b\nx|y\nT1|1\n", Options{Delimiter: "|", HeaderLine: 2}, samples{"y" + at + "1"}},
	} {
		got, err := readCSV(withTimes(c.text), c.o)
		require.NoError(t, err, c.text)
		require.Equal(t, c.want, got, c.text)
	}
}

// TestCSVAmbiguous checks that Open fails, so that nothing is stored, and names the line and the flag.
func TestCSVAmbiguous(t *testing.T) {
	for text, want := range map[string]string{
		"time,m\n01/01/2026,1\n03/04/2026,1\n":           `line 3: date "03/04/2026" is ambiguous: specify --date-order dmy or mdy`,
		"time;m\n26.12.20 10:00;1\n":                     "line 2: .* --date-order dmy or ymd",
		"when,m\n2026-04-03 10:00 CEST,1\n":              "line 2: .*time zone abbreviation CEST",
		"time,metric,value\nT1,m,#DIV/0!\n":              "line 2: .*is a spreadsheet error: correct or clear",
		"time,metric,value\nT1,m,high\n":                 `line 2: .*"high" is not a number; .*--missing-values$`,
		"time,m\n14/03/24,1\n":                           "line 2: .* --date-order dmy or ymd",
		"time,m\n13/01/2026,1\n01/13/2026,1\n":           "line 3: .* line 2 has the order dmy.*--date-order",
		"time,m\nT1,5\nT2,\"1,234\"\n":                   `line 3: column "m": "1,234" is ambiguous: specify --decimal point to read it as 1234`,
		"time;m\nT1;1.234\n":                             "line 2: .*--decimal",
		"time;m\nT1;1.5\nT2;1,5\n":                       "line 3: .*--decimal",
		"time,m\n45365.5,1\n":                            "line 2: .*--precision",
		"time,m\n1700000000,1\n1700000000000,1\n":        "line 3: .*not in Unix seconds.*--precision",
		"time,m\n1.70E+12,1\n":                           "line 2: .*rounded by a spreadsheet",
		"time,m\n2024031410,1\n":                         "line 2: .*--date-order ymd",
		"time,m\n2024-03-31 02:30,1\n":                   `line 2: .*does not exist in Europe/Berlin.*--timezone \+01:00`,
		"time,m\n2024-10-27 01:30,1\n2024-10-27 02:30,1": "line 3: .*occurred twice.*--repeated-hour",
		"start,end,m\nT1,T2,1\n":                         "line 1: .*--time-column",
		"time,cpu,m\nT1,0,1\nT1,total,1\n":               `line 3: column "cpu" contains "total", but also numbers.*--label-columns`,
		"time,code,m\nT1,200,1.5\nT1,500,2\n":            `line 1: .*column "code" could be a label.*--label-columns`,
		"time,load,m\nT1,12%,1\n":                        `line 2: .*"12%".*--value-columns`,
		"time,metric,value,max\nT1,m,1,2\n":              `line 2: column "max".*--label-columns`,
		"time,m\n2024031410,1\n2024031499,1\n":           "line 2: .*--date-order ymd",
		"time,m\n133444736000000000,1\n":                 "line 2: .*--precision ns .*--precision filetime",
		"time,m\n3908988800,1\n":                         "line 2: .*--precision s if",
		"time,m\n240314100000,1\n":                       "line 2: .*--precision ms if",
		"time,x,m\nT1,192.168.178.101,1.234\n":           `line 2: .*IP address.*--label-columns "x"`,
		"time,x,m\nT1,1.234.567,1.234\n":                 `line 2: .*--label-columns "x", or --decimal comma`,
		"time,x,m\nT1,900 ms,1\nT2,1.2 s,1\n":            `line 2: .*other units: specify --ignore-columns "x"`,
		"time,metric,value\nT1,m,900 ms\nT2,m,1.2 s\n":   `line 3: .*the unit is "s", but earlier values have the unit "ms"`,
		"time,x,m\nT1,unavailable,1\n":                   `line 2: .*a label or a missing value`,
		"time,x,m\nT1,ERR,1\nT2,1.5,1\n":                 `line 2: .*--missing-values "ERR"`,
		"row,time,metric,value\n1,T1,m,1\n2,T2,m,1\n":    `column "row" changes too often for a label`,
		"time,value\nT1,1\n":                             "line 1: .*--metric",
		"time,__name__,value\nT1,,1\n":                   "line 2: .*--metric",
		"time,m,m\nT1,1,2\n":                             "line 1: columns 2 and 3 .*--ignore-columns",
		",time,m\n0,T1,1\n":                              "--ignore-columns 1",
		"time,host,m\nT1,m\xfcnchen,1\n":                 "line 2: .*--encoding",
		"T1,1\nT2,2\n":                                   "line 1: the data has no header",
		"when,m\nUTC,kg\nT1,1\n":                         "line 1: .*--header-line",
		"time,a\nT1,1\n\ntime,b\nT1,2\n":                 "line 4: a table with different columns",
		"time,m\nT1,1,5\n":                               "line 2: the row has 3 cells",
	} {
		_, err := Open(strings.NewReader(withTimes(text)), CSV, &Options{Timezone: "Europe/Berlin"})
		require.Error(t, err, text)
		require.Regexp(t, want, err.Error(), text)
	}
	_, err := readCSV("time,m\n2024-03-14 10:00,1\n", Options{})
	require.ErrorContains(t, err, "has no time zone: specify it with --timezone")
}

func TestCSVInvalidRows(t *testing.T) {
	got, notes, err := readAll(strings.NewReader(withTimes("time,a,b\nT1,#DIV/0!,1\nT2,n/a,2\"\nT2,n/a,2\nTotal,0,3\nT2,3")), CSV, Options{})
	require.Equal(t, samples{"b 2024-03-14T10:00:00 1", "b 2024-03-14T10:01:00 2"}, got)
	require.Regexp(t, `cannot read 4 .*\nline 2: column "a": "#DIV/0!" .*\nline 3: bare ".*\nline 5: "Total" is not a time.*\nline 6: .*truncated`, err.Error())
	require.Equal(t, []string{"skipped 1 cell with a missing value, such as N/A"}, notes)

	_, err = readCSV(withTimes("time,a\nT1,1\nT1,2\n"), Options{})
	require.ErrorContains(t, err, "1 sample was overwritten")
}

// TestCSVAmbiguousAfterHead checks that a cell is not guessed if detection has not seen it.
func TestCSVAmbiguousAfterHead(t *testing.T) {
	got, err := readCSV(withTimes("time;m\nT1;1\n"+strings.Repeat("\n", HeadBytes)+"T2;1,234\n"), Options{})
	require.Len(t, got, 1)
	require.ErrorContains(t, err, "is ambiguous: specify --decimal")
}

// TestCSVRepeatedHour writes series as local times across both changes of the clocks, in several row orders.
func TestCSVRepeatedHour(t *testing.T) {
	for name, changes := range map[string][]string{
		"Europe/Berlin":       {"2024-03-31T01:00:00Z", "2024-10-27T01:00:00Z"},
		"America/New_York":    {"2024-11-03T06:00:00Z"},
		"Australia/Lord_Howe": {"2024-04-06T15:00:00Z"}, // by half an hour
	} {
		loc, err := time.LoadLocation(name)
		require.NoError(t, err)
		for _, change := range changes {
			middle, err := time.Parse(time.RFC3339, change)
			require.NoError(t, err)
			steps := []time.Duration{10 * time.Minute, 30 * time.Minute, time.Hour}
			if name == "Australia/Lord_Howe" {
				steps = steps[:2]
			}
			for _, step := range steps {
				var want samples
				var byTime, a, b []string
				for at := middle.Add(-3 * time.Hour); at.Before(middle.Add(3 * time.Hour)); at = at.Add(step) {
					for _, host := range []string{"a", "b"} {
						want = append(want, fmt.Sprintf(`m{host=%q} %s %d`, host, at.Format("2006-01-02T15:04:05"), len(a)))
						byTime = append(byTime, fmt.Sprintf("%s,%s,%d\n", at.In(loc).Format(time.DateTime), host, len(a)))
					}
					a, b = append(a, byTime[len(byTime)-2]), append(b, byTime[len(byTime)-1])
				}
				newestFirst := slices.Clone(byTime)
				slices.Reverse(newestFirst)
				for _, rows := range [][]string{byTime, newestFirst, slices.Concat(a, b)} {
					got, err := readCSV("time,host,m\n"+strings.Join(rows, ""), Options{Timezone: name})
					require.NoError(t, err, rows)
					require.ElementsMatch(t, want, got)
				}
			}
		}
	}
}

// readExport returns the batch that an export with a single series is read as.
func readExport(t *testing.T, text []byte) (got model.Batch) {
	r, err := Open(strings.NewReader(strings.TrimPrefix(string(text), "\ufeff")), CSV, &Options{})
	require.NoError(t, err, "%q", text)
	_, _, err = r.ReadPart(func(b *model.Batch) error {
		got = *b
		return nil
	})
	require.NoError(t, err)
	require.NoError(t, r.Err())
	require.Len(t, got.Series, 1)
	return got
}

func TestCSVHistogramRoundTrip(t *testing.T) {
	ls := labels.FromStrings(metricName, "h")
	enc, err := ingest.NewCSVEncoder(slices.Values([]labels.Labels{ls}))
	require.NoError(t, err)
	enc.SetSeries(ls)
	for _, h := range []*histogram.FloatHistogram{
		tsdbutil.GenerateTestFloatHistogram(1), tsdbutil.GenerateTestGaugeFloatHistogram(2), tsdbutil.GenerateTestCustomBucketsFloatHistogram(3),
		{}, {Count: 1e21, Sum: math.Inf(-1), ZeroCount: 1e21, ZeroThreshold: 0x1p-128, Schema: -4}, {Count: 1, Sum: math.NaN()},
	} {
		text, err := enc.AppendHistogram(enc.AppendHeader(nil), 1700000000000, h)
		require.NoError(t, err)
		got := readExport(t, text).Hist[0].FH
		require.Equal(t, h.TestExpression(), got.TestExpression())
	}
	_, err = enc.AppendHistogram(nil, 0, &histogram.FloatHistogram{PositiveSpans: []histogram.Span{{Length: 1}, {Offset: 1e9, Length: 1}}, PositiveBuckets: []float64{1, 1}})
	require.ErrorIs(t, err, ingest.ErrCSVLimit)
	_, err = parseHistogram("{{count:1}}x1000000000 {{count:1}}")
	require.ErrorContains(t, err, "not a single native histogram")
}

// TestHistogramCellLimits checks the limits that keep the time for a cell proportional to its size.
func TestHistogramCellLimits(t *testing.T) {
	got, err := parseHistogram("{{buckets:[" + strings.Repeat("1 0 ", maxBuckets/2) + "]}}")
	require.NoError(t, err)
	require.Len(t, got.h.PositiveSpans, maxBuckets/2)
	_, err = parseHistogram("{{n_buckets:[1] buckets:[" + strings.Repeat("1 0 ", maxBuckets/2) + "]}}")
	require.ErrorContains(t, err, "has 16385 buckets")
	_, err = parseHistogram("{{buckets:[" + strings.Repeat("A", 1000) + "]}}")
	require.ErrorContains(t, err, "not a single native histogram")
}

// FuzzCSVRoundTrip checks that the import of an export has the same labels, timestamp and value.
func FuzzCSVRoundTrip(f *testing.F) {
	for i, v := range []float64{1.234, 1234, math.Copysign(0, -1), 1e300, 5e-324, math.Inf(1), math.Inf(-1), math.NaN(), math.Float64frombits(value.StaleNaN)} {
		texts := []string{"time", "value", "007", "=1+1", " a;b\t\"c\"\r\n", "2024-03-14", `up{a="b"}`, "metric", "1700000000"}
		f.Add(texts[(i+1)%len(texts)], texts[i], texts[(i+2)%len(texts)], int64(i-1)*1700000000001/7, v)
	}
	f.Fuzz(func(t *testing.T, metric, name, text string, ms int64, v float64) {
		if metric == "" || name == "" || name == metricName || text == "" || !utf8.ValidString(metric+" "+name+" "+text) || ms < -1e13 || ms > maxTimestamp {
			t.Skip()
		}
		if v != v && !value.IsStaleNaN(v) {
			v = math.NaN()
		}
		ls := labels.FromStrings(metricName, metric, name, text)
		enc, err := ingest.NewCSVEncoder(slices.Values([]labels.Labels{ls}))
		require.NoError(t, err)
		enc.SetSeries(ls)
		got := readExport(t, enc.AppendFloat(enc.AppendHeader(nil), ms, v))
		require.Equal(t, ls.String(), model.KeyLabels(got.Series[0].Key).String())
		require.Equal(t, []int64{ms}, got.T)
		require.Equal(t, math.Float64bits(v), math.Float64bits(got.V[0]))
	})
}

// FuzzCSV checks that any input yields valid series, and the same samples for any size of the parts.
func FuzzCSV(f *testing.F) {
	for _, text := range layouts {
		f.Add(withTimes(text))
	}
	f.Add("date;time;h\n27.10.2024;1:00;{{count:1}}\n27.10.2024;2:00;1\n27.10.2024;2:00;2\n")
	f.Fuzz(func(t *testing.T, text string) {
		want, err := readCSV(text, Options{Timezone: "Europe/Berlin"})
		if err != nil && strings.HasPrefix(err.Error(), model.ErrBadLabels.Error()) {
			t.Fatal(err)
		}
		got, _ := readCSV(text, Options{Timezone: "Europe/Berlin", PartBytes: 1})
		require.Equal(t, want, got)
	})
}
