package filedata

import (
	"encoding/csv"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// proposedFlag matches a flag in an error, and its values, which are alternatives.
var proposedFlag = regexp.MustCompile(`--([a-z-]+) ("[^"]*"|[\w/+:-]+(?: or \w+)*)`)

// proposals returns the flags in a line of an error, such as "label-columns sensor".
func proposals(line string) (flags []string) {
	line = strings.Replace(line, "--timezone, such as", "--timezone", 1)
	for _, m := range proposedFlag.FindAllStringSubmatch(line, -1) {
		for value := range strings.SplitSeq(m[2], " or ") {
			flags = append(flags, m[1]+" "+strings.Trim(value, `"`))
		}
	}
	return flags
}

// followAdvice reads a file and, if that fails, adds for each line of the error the first flag that is true of
// the file. facts lists those flags, such as "label-columns sensor". The second attempt must succeed. It returns
// the flags that it added.
func followAdvice(t *testing.T, text string, o Options, facts []string) (got samples, added []string) {
	t.Helper()
	got, advice := readCSV(text, o)
	if advice == nil {
		return got, nil
	}
	require.Empty(t, got, "samples were stored before: %v\n%.600s", advice, text)
	head := []byte(text)
	for line := range strings.Lines(strings.TrimPrefix(advice.Error(), "the file requires several flags, so nothing was imported:\n")) {
		for part := range strings.SplitSeq(line, " together with ") {
			flags := proposals(part)
			at := slices.IndexFunc(flags, func(flag string) bool { return slices.Contains(facts, flag) })
			if at < 0 && part != line {
				continue // The other part has the alternatives.
			}
			require.NotEqual(t, -1, at, "no proposed flag is correct in %q of: %v\n%.600s", line, advice, text)
			added = append(added, flags[at])
			flag, value, _ := strings.Cut(flags[at], " ")
			head = o.assume(choice{flag, value}, head)
		}
	}
	got, err := readCSV(string(head), o)
	require.NoError(t, err, "after following: %v\n%.600s", advice, text)
	return got, added
}

func TestCSVSampleFiles(t *testing.T) {
	for name, c := range map[string]struct {
		facts []string // each is needed
		want  string   // the day is 2026-11-20, unless it is given
	}{
		"address-as-number": {nil, `rtt_ms{host="192.168.178.101"} T10:00:00 1.234|rtt_ms{host="192.168.178.101"} T10:01:00 2.051`},
		"grafana-formatted": {[]string{"value-columns Temp"}, "Temp T10:00:00 12.5|Temp T10:01:00 12.8"},
		"home-assistant":    {nil, `state{entity_id="sensor.temp"} T10:00:00 21.5|state{entity_id="sensor.temp"} T10:02:00 21.7`},
		"hour-24":           {[]string{"date-order ymd"}, "kwh T22:00:00 0.5|kwh T23:00:00 0.6|kwh 2026-11-21T00:00:00 0.7|kwh 2026-11-21T01:00:00 0.8"},
		"idle-column":       {[]string{"value-columns id"}, "id T10:00:00 98|id T10:00:05 91|id T10:00:10 94|us T10:00:00 2|us T10:00:05 8.5|us T10:00:10 5.5"},
		"text-cells":        {nil, `Volume{Meter="541000000000000001"} T10:00:00 0.17|Volume{Meter="541000000000000001"} T11:00:00 0.171`},
		"units-row":         {nil, "AirTC T10:00:00 4.02|AirTC T10:01:00 4.12|BattV T10:00:00 12.01|BattV T10:01:00 12.11"},
		"unpadded-time":     {nil, "Power T15:09:01.752 41.5|Power T15:29:11.752 43.5"},
		"zero-padded":       {[]string{"value-columns wind"}, "temp T10:00:00 -1.5|temp T10:01:00 7|temp T10:02:00 6|wind T10:00:00 8|wind T10:01:00 12|wind T10:02:00 9"},
		"numbered-sensors": {[]string{"label-columns sensor"},
			`temp{sensor="1"} T10:00:01 21.5|temp{sensor="1"} T10:01:01 21.6|temp{sensor="2"} T10:00:02 -18|temp{sensor="2"} T10:01:02 -18.1`},
		"row-number": {[]string{"ignore-columns entry_id"}, "field1 T10:00:00 21.5|field1 T10:00:20 21.6|field1 T10:00:40 21.7"},
		"sadf-cpus": {[]string{"label-columns CPU"}, `%user{"# hostname"="h1", CPU="-1"} T10:00:01 1.5|%user{"# hostname"="h1", CPU="0"} T10:00:01 2.5|` +
			`interval{"# hostname"="h1", CPU="-1"} T10:00:01 600|interval{"# hostname"="h1", CPU="0"} T10:00:01 600`},
		"units-as-labels": {[]string{"value-columns power", "value-columns pressure", "value-columns rx"}, "power T10:00:00 230|power T10:01:00 245|" +
			"pressure T10:00:00 29.92|pressure T10:01:00 29.93|rx T10:00:00 12.3|rx T10:01:00 14.1|temp T10:00:00 21.5|temp T10:01:00 21.6"},
	} {
		text, err := os.ReadFile("testdata/csv/" + name + ".csv")
		require.NoError(t, err)
		got, added := followAdvice(t, string(text), Options{Timezone: "UTC"}, c.facts)
		require.Equal(t, strings.ReplaceAll(c.want, " T", " 2026-11-20T"), strings.Join(got, "|"), name)
		require.ElementsMatch(t, c.facts, added, name)
	}
}

// TestCSVWholeNumbersAreValues checks that ordinary measurements need no flag.
//
//tier:long
func TestCSVWholeNumbersAreValues(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		var rows []string
		for i, reading := 0, 10000; i < 2*(20+int(seed)); i++ {
			reading += 2 + random.IntN(9)
			rows = append(rows, fmt.Sprintf("%d,host-%d,%d,%d,%d,%d,%d,%d,%d,%d.5\n", 1700000000+i/2*3600, i%2, 4+i%2*4, i/2%24, i/2,
				random.IntN(100), random.IntN(2), random.IntN(4), reading, random.IntN(30)))
		}
		switch seed % 3 {
		case 1:
			slices.Reverse(rows)
		case 2:
			random.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
		}
		got, err := readCSV("time,host,cores,hour,requests_total,cpu,up,uv_index,meter,temp\n"+strings.Join(rows, ""), Options{})
		require.NoError(t, err, "seed %d", seed)
		require.Len(t, got, 8*len(rows))
	}
}

// tableOf returns 60 rows with a time, a column whose cells come from cell, and a temperature.
func tableOf(name string, cell func(row int) string) string {
	text := "time;" + name + ";temp\n"
	for i := range 60 {
		text += fmt.Sprintf("%d;%s;21\n", 1700000000+i, cell(i))
	}
	return text
}

func TestCSVMeasurementsInTextAreNotLabels(t *testing.T) {
	for format, isLabel := range map[string]bool{
		"USD %d.50": false, "R$ %d,50": false, "<0.%d": false, "%d ppm CO2": false, "1.%dK req/s": false, "%d W m-2": false, "1h %dm": false, "2%d.5 *C": false,
		"GPU %d": true, "host-%d": true, "v1.%d": true, "10.0.0.%d:9100": true, "1.2.%d-beta": true, "Ubuntu 2%d.04": true, "%df2a9c": true,
	} {
		text := tableOf("x", func(i int) string { return fmt.Sprintf(format, 1+i%5) })
		got, added := followAdvice(t, text, Options{}, []string{"ignore-columns x"})
		require.Equal(t, isLabel, len(added) == 0, format)
		require.Equal(t, isLabel, strings.Contains(got[0], "x="), format)
	}
	mostlyOff := tableOf("x", func(i int) string { return []string{"off", "off", fmt.Sprint(i, "W")}[i%3] })
	got, _ := followAdvice(t, mostlyOff, Options{}, []string{"missing-values off", "value-columns x"})
	require.Len(t, got, 80)
	require.Contains(t, got, "x 2023-11-14T22:13:22 2")
}

func TestCSVIdentifiers(t *testing.T) {
	got, _ := followAdvice(t, tableOf("uuid", func(i int) string { return fmt.Sprintf("a-%x", i) }), Options{}, []string{"ignore-columns uuid"})
	require.Equal(t, "temp 2023-11-14T22:13:20 21", got[0])
	got, _ = followAdvice(t, "time;fw;rtt\n1700000000;2.100.300;1.234\n1700000001;2.100.300;1.235\n", Options{}, []string{"label-columns fw", "decimal point"})
	require.Equal(t, `rtt{fw="2.100.300"} 2023-11-14T22:13:20 1.234`, got[0])
}

func TestCSVPossibleDeviceNumbersAreNoted(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	few := func(int) string { return fmt.Sprint(random.IntN(3)) }
	for _, c := range []struct {
		text  string
		o     Options
		noted bool
	}{
		{tableOf("gpu", few), Options{}, true},
		{tableOf("Living Room", few), Options{}, true},
		{tableOf("gpu", few), Options{ValueColumns: []string{"gpu"}}, false},
		{tableOf("gas_meter", func(i int) string { return fmt.Sprint(1000 + i/5) }), Options{}, false},
	} {
		got, notes, err := readAll(strings.NewReader(c.text), CSV, c.o)
		require.NoError(t, err)
		require.Len(t, got, 120)
		require.Equal(t, c.noted, strings.Contains(fmt.Sprint(notes), "--label-columns"), c.text[:20])
	}
}

// generatedFile is a CSV file and the truth about it.
type generatedFile struct {
	*rand.Rand
	comma bool // decimal separator
	rows  [][]string
	facts []string
	want  samples
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// addColumn adds a column at a random position.
func (f *generatedFile) addColumn(name string, cell func(row int) string) {
	at := f.IntN(len(f.rows[0]) + 1)
	f.rows[0] = slices.Insert(f.rows[0], at, name)
	for i := range f.rows[1:] {
		f.rows[i+1] = slices.Insert(f.rows[i+1], at, cell(i))
	}
}

type reading struct {
	at     time.Time
	device int
}

// schedule returns the rows of some devices, interleaved, in blocks or, if shuffle is set, possibly in random order.
func (f *generatedFile) schedule(devices int, shuffle bool) (rows []reading) {
	delay := pick(f.Rand, 0, time.Second)
	for step := range 12 + f.IntN(30) {
		for device := range devices {
			rows = append(rows, reading{time.Date(2026, 11, 20, step, 0, 0, 0, time.UTC).Add(time.Duration(device) * delay), device})
		}
	}
	switch f.IntN(3) {
	case 1:
		slices.SortStableFunc(rows, func(a, b reading) int { return a.device - b.device })
	case 2:
		if shuffle {
			f.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
		}
	}
	if f.IntN(3) == 0 {
		slices.Reverse(rows)
	}
	return rows
}

func (f *generatedFile) addTime(rows []reading) {
	format := pick(f.Rand, time.RFC3339, time.DateTime, "02.01.2006 15:04:05", "1/2/2006 3:04:05 PM", "20060102150405", "s", "ms", "filetime")
	f.facts = append(f.facts, "date-order ymd", "precision "+format)
	f.addColumn("time", func(i int) string {
		at := rows[i].at
		if n, ok := map[string]int64{"s": at.Unix(), "ms": at.UnixMilli(), "filetime": (at.Unix() + 11644473600) * 1e7}[format]; ok {
			return fmt.Sprint(n)
		}
		if format == "20060102150405" && at.Format("150405") == "000000" {
			return at.AddDate(0, 0, -1).Format("20060102") + "240000"
		}
		return at.Format(format)
	})
}

// addValues adds a column of measurements. series returns the labels of a device.
func (f *generatedFile) addValues(name string, rows []reading, series func(device int) string) {
	unit := pick(f.Rand, "", "", "", "W", " inHg", " Mbps", " °C", "%", "\u00a0kWh", " m/s", " l/100km", " dB(A)", " m/s^2", " µmol/m2/s")
	decimals, limit, grouped := pick(f.Rand, 0, 1, 3), pick(f.Rand, 50.0, 900, 90000), f.IntN(2) == 0
	missing := pick(f.Rand, "", "N/A", "unavailable", "unknown", "-999", "ERR")
	f.facts = append(f.facts, "value-columns "+name)
	f.addColumn(name, func(i int) string {
		if f.IntN(20) == 0 && (missing != "ERR" || unit == "") {
			return missing
		}
		cell := strconv.FormatFloat(f.Float64()*limit, 'f', decimals, 64)
		v, _ := strconv.ParseFloat(cell, 64)
		f.want = append(f.want, fmt.Sprintf("%s%s %s %v", name, series(rows[i].device), rows[i].at.Format("2006-01-02T15:04:05"), v))
		if at := len(strconv.Itoa(int(v))) - 3; grouped && at > 0 && decimals > 0 {
			cell = cell[:at] + "," + cell[at:]
		}
		if f.comma {
			cell = strings.NewReplacer(".", ",", ",", ".").Replace(cell)
		}
		return cell + unit
	})
}

func generateFile(seed uint64) (*generatedFile, string) {
	f := &generatedFile{Rand: rand.New(rand.NewPCG(seed, 1))}
	f.comma = f.IntN(2) == 0
	f.facts = []string{"missing-values ERR", "decimal point"}
	if f.comma {
		f.facts[1] = "decimal comma"
	}
	// A number under an unknown name can only be recognized by the order of the rows, and only if it varies.
	label, devices := pick(f.Rand, "", "sensor", "index", "meter", "deviceId", "sensor_id", "Channel No", "box", "CPU"), 1+f.IntN(5)
	format, first := pick(f.Rand, "%d", "%d", "%d", "%03d", "192.168.178.%d", "10.0.0.%d", "dev-%d"), pick(f.Rand, 0, 1, 98, 101)
	unknownName := label == "box" || label == "CPU"
	if label == "" {
		devices = 1
	} else if unknownName {
		devices++
	}
	rows := f.schedule(devices, !unknownName)
	f.rows = make([][]string, 1+len(rows))
	f.addTime(rows)
	series := func(int) string { return "" }
	if label != "" {
		f.facts = append(f.facts, "label-columns "+label)
		f.addColumn(label, func(i int) string { return fmt.Sprintf(format, first+rows[i].device) })
		series = func(device int) string {
			return labelText(label, fmt.Sprintf(format, first+device))
		}
	}
	if name := pick(f.Rand, "", "", "id", "entry_id", "No", "RECORD", "rowId", "#"); name != "" {
		start := pick(f.Rand, 0, 1, 5000)
		f.facts = append(f.facts, "ignore-columns "+name)
		f.addColumn(name, func(i int) string { return strconv.Itoa(start + i) })
	}
	for _, name := range []string{"temp", "power", "rx"}[:1+f.IntN(3)] {
		f.addValues(name, rows, series)
	}
	var text strings.Builder
	w := csv.NewWriter(&text)
	w.Comma = pick(f.Rand, ',', ';', '\t')
	_ = w.WriteAll(f.rows) // A strings.Builder cannot fail.
	slices.Sort(f.want)
	return f, text.String()
}

func labelText(name, value string) string {
	if strings.Contains(name, " ") {
		name = strconv.Quote(name)
	}
	return fmt.Sprintf("{%s=%q}", name, value)
}

// TestCSVStoresTruthOrAdvises generates files from known samples. Each import must either store exactly
// those, or store nothing and propose a flag that works.
//
//tier:long
func TestCSVStoresTruthOrAdvises(t *testing.T) {
	for seed := range uint64(500) {
		f, text := generateFile(seed)
		got, added := followAdvice(t, text, Options{Timezone: "UTC", MissingValues: []string{"-999"}}, f.facts)
		require.Equal(t, f.want, got, "seed %d, flags %v\n%s", seed, added, text)
	}
}
