package figures

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "update the generated tables and the chart")

const (
	readme    = "../../../README.md"
	results   = "../../results"
	chartFile = "comparison.svg"
	begin     = "<!-- Generated from bench/results by `make figures`. -->\n"
	end       = "<!-- End of generated figures. -->\n"
)

func TestReadmeMatchesResults(t *testing.T) {
	before, rest, ok1 := strings.Cut(read(t, readme), begin)
	_, after, ok2 := strings.Cut(rest, end)
	if !ok1 || !ok2 {
		t.Fatalf("the README must contain the lines %q and %q", begin, end)
	}
	fleet := load(t, "fleet")
	victoria := fleet.peer("VictoriaMetrics")
	title := "Strandline relative to " + victoria + " (lower is better)"
	checkFile(t, filepath.Join(results, chartFile), drawChart(title, chartGroups(t, victoria)))

	image := fmt.Sprintf("![Bar chart of CPU time, memory, latency and disk space: %s](bench/results/%s)\n", title, chartFile)
	parts := []string{begin, comparisonTable(t, victoria, fleet.peer("Prometheus")), image, clusterTable(t), end}
	checkFile(t, readme, before+strings.Join(parts, "\n")+after)
}

func TestReadmeLeadMatchesResults(t *testing.T) {
	fleet := load(t, "fleet")
	victoria := fleet.peer("VictoriaMetrics")
	ingestion := func(column string) string {
		return percent(fleet.number(fleet.row("Server", "Strandline")[column]) / fleet.number(fleet.row("Server", victoria)[column]))
	}

	kubernetes := load(t, "kubernetes").section("Two days")
	latency := kubernetes.number(kubernetes.subsection("Queries").row("Strandline relative to", victoria)["Latency"])

	lead, _, _ := strings.Cut(read(t, readme), "```")
	for _, want := range []string{
		"Compared with " + victoria,
		ingestion("CPU, settled") + " of the CPU time",
		ingestion("Peak memory (MiB)") + " of the memory",
		percent(latency) + " of the time",
	} {
		if !strings.Contains(lead, want) {
			t.Errorf("the start of the README must contain %q", want)
		}
	}
}

func checkFile(t *testing.T, path, want string) {
	t.Helper()
	if *rewrite {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if read(t, path) != want {
		t.Errorf("%s differs from the reports in bench/results: run `make figures`", filepath.Base(path))
	}
}

func TestReportsAreReproducible(t *testing.T) {
	paths, err := filepath.Glob(results + "/*.md")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no reports: %v", err)
	}
	unversioned := regexp.MustCompile(`(?i)\| (victoria-?metrics|prometheus)( \D|\|)`)
	for _, path := range paths {
		r := load(t, strings.TrimSuffix(filepath.Base(path), ".md"))
		r.find(r.text, "(?m)^- Command: `(.+)`")
		r.cores()
		if m := unversioned.FindString(r.text); m != "" {
			t.Errorf("%s: %q names a peer without its version", path, m)
		}
	}
}

func tableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func percent(ratio float64) string { return fmt.Sprintf("%.0f%%", 100*ratio) }

// comparisonTable returns the table of Strandline's results, relative to the peers and absolute. The
// arguments are the names and versions of the peers. The test fails if a report has measured another version.
func comparisonTable(t *testing.T, victoria, prometheus string) string {
	text := tableRow("Measurement", "Relative to "+victoria, "Relative to "+prometheus, "Strandline", "Report")
	text += "|---|--:|--:|--:|---|\n"
	// add appends a row for the values of Strandline, VictoriaMetrics and, optionally, Prometheus.
	add := func(r report, name, format string, values ...string) {
		own := r.number(values[0])
		cells := []string{name, "", "not measured", fmt.Sprintf(format, own), r.link()}
		for i, peer := range values[1:] {
			cells[i+1] = percent(own / r.number(peer))
		}
		text += tableRow(cells...)
	}

	fleet := load(t, "fleet")
	column := func(name string) (values []string) {
		for _, server := range []string{"Strandline", victoria, prometheus} {
			values = append(values, fleet.row("Server", server)[name])
		}
		return values
	}
	add(fleet, "CPU time to receive a million samples by remote write", "%.2f s", column("CPU, settled")...)
	add(fleet, "Memory to receive "+fleet.count("series")+" series", "%.0f MiB", column("Peak memory (MiB)")...)

	day := load(t, "day").section("The same on three nodes")
	row := day.row("Measurement", "Peak")
	add(day, "Memory for rules and dashboards: three Strandline nodes, one VictoriaMetrics", "%.0f MiB", row["Strandline"], row[victoria])

	disk := load(t, "disk").section("Cold blocks")
	span := func(column string) (lowest, highest float64) {
		var values []float64
		for _, row := range disk.table("Data") {
			if strings.HasPrefix(row["Data"], "recorded") {
				values = append(values, disk.number(row[column]))
			}
		}
		return slices.Min(values), slices.Max(values)
	}
	relativeTo := func(peer string) string {
		lowest, highest := span("Relative to " + peer)
		return percent(lowest) + " to " + percent(highest)
	}

	smallest, largest := span("Total")
	sizes := fmt.Sprintf("%.2f to %.2f bytes", smallest, largest)
	name := "Disk space per sample of one recording of exporters, with punctual or late scrapes, after compaction"
	text += tableRow(name, relativeTo(victoria), relativeTo(prometheus), sizes, disk.link())

	months := load(t, "months").section("2 years")
	size := func(server string) string {
		return months.subsection("Disk usage").row("Server", server)["Total (MiB)"]
	}
	add(months, "Disk space for two years of "+months.count("series")+" series, with the WAL", "%.0f MiB", size("Strandline"), size(victoria))
	return text
}

func clusterTable(t *testing.T) string {
	text := tableRow("Strandline cluster", "Result", "Report") + "|---|--:|---|\n"

	r := load(t, "cluster")
	row := r.row("Measurement", "Write pause under load after SIGKILL")
	pause := r.number(r.find(row["Result"], `worst (\S+)ms`))
	name := "Write pause after a leader is killed under load, worst of " + r.find(row["Measurement"], `(\d+ runs)`)
	text += tableRow(name, fmt.Sprintf("%.0f ms", pause), r.link())

	var pauses []float64
	for _, row := range r.table("Measurement") {
		if strings.HasPrefix(row["Measurement"], "Write pause on healthy nodes") {
			pauses = append(pauses, r.number(r.find(row["Result"], `^(\S+) s`)))
		}
	}
	name = fmt.Sprintf("Write pause when a node is reachable in only one direction, worst of %d cases", len(pauses))
	text += tableRow(name, fmt.Sprintf("%.1f s", slices.Max(pauses)), r.link())

	r = load(t, "scale-out")
	var busiest []float64
	for _, section := range []string{"Writes of 2000 samples", "Writes of 500 samples"} {
		row := r.section(section).row("Nodes × shards", "Busiest node, relative to 3 × 8")
		busiest = append(busiest, r.number(row["12 × 64"]))
	}
	name = "CPU time per sample on the busiest of 12 nodes, relative to 3 nodes (ideal: 25%), worse of two request sizes"
	return text + tableRow(name, percent(slices.Max(busiest)), r.link())
}

// chartGroups returns Strandline's results relative to victoria, which is a name with a version.
func chartGroups(t *testing.T, victoria string) []group {
	fleet := load(t, "fleet")
	write := fleet.row(ratios, victoria)
	scrape := load(t, "scrape").section("Summary")
	scraping := func(measurement string) float64 {
		return scrape.number(scrape.row("Strandline", measurement+", relative to "+victoria)["Result"])
	}
	day := load(t, "day")
	dayBars := func(section string) []bar {
		return []bar{
			{"CPU time", day.number(day.section(section).row("Measurement", "CPU time")["Ratio"])},
			{"Memory", day.number(day.section(section).row("Measurement", "Peak")["Ratio"])},
		}
	}
	kubernetes := load(t, "kubernetes").section("Two days")
	latency := kubernetes.subsection("Queries").row(ratios, victoria)
	months := load(t, "months").section("2 years")
	unaligned := months.find(months.subsection("Summary").text, `\| Unaligned \| (\S+)`)

	return []group{
		{"Remote write", []bar{
			{"CPU time", fleet.number(write["CPU, settled"])},
			{"Memory", fleet.number(write["Peak memory"])},
		}},
		{"Scraping", []bar{
			{"CPU time", scraping("CPU time per sample")},
			{"Resident memory", scraping("Resident memory per series")},
		}},
		{"Rules and dashboards", dayBars("Rules as queries, and dashboards")},
		{"The same on three nodes", dayBars("The same on three nodes")},
		{kubernetes.count("queries") + " Kubernetes queries", []bar{
			{"Mean latency", kubernetes.number(latency["Latency"])},
			{"Worst latency ratio", kubernetes.number(latency["Worst latency"])},
		}},
		{"Two years of data", []bar{
			{"Mean query latency", months.number(unaligned)},
			{"Disk with the WAL", months.number(months.subsection("Disk usage").row(ratios, victoria)["Total"])},
		}},
	}
}
