package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// everySeries is answered from every series of a server, in few groups.
const everySeries = `count by (job) ({__name__=~".+"})`

// seriesCase is a workload, and how the server ends after it.
type seriesCase struct {
	name  string
	fleet workload.FleetOptions
	kill  bool
}

func seriesCases() []seriesCase {
	const every = 15 * time.Second
	return []seriesCase{
		{name: "small", fleet: workload.FleetOptions{Series: 100_000, Scrapes: 120, Interval: every}},
		{name: "million", fleet: workload.FleetOptions{Series: 1_000_000, Scrapes: 120, Interval: every}},
		{name: "killed", fleet: workload.FleetOptions{Series: 1_000_000, Scrapes: 20, Interval: every}, kill: true},
		{name: "churn", fleet: workload.FleetOptions{Series: 100_000, Scrapes: 480, Lifetime: 40, Interval: every}},
		{name: "ten-million", fleet: workload.FleetOptions{Series: 10_000_000, Scrapes: 40, Interval: time.Minute}},
	}
}

// seriesRow is what a case costs one server.
type seriesRow struct {
	server      string
	cpu         float64 // seconds per million samples, including background work
	peak        int64   // anonymous bytes until then
	before, ask int64   // anonymous bytes before everySeries, and the most during it
	index       int64   // bytes on disk after the stop
	took        time.Duration
	stop, start time.Duration
}

// seriesBench sends the same bodies of many series to strandline and to victoria-metrics, one
// after the other.
func seriesBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	var servers serverFlags
	servers.register(fs, "strandline,victoria-metrics")
	cases := fs.String("cases", "small,million,killed,churn", "comma-separated list of cases: small, million, killed, churn or ten-million")
	count := fs.Int("series", 0, "number of active series (default depends on the case)")
	scrapes := fs.Int("scrapes", 0, "number of scrapes (default depends on the case)")
	addr := fs.String("listen", "", "listen address of the servers (default any free port on 127.0.0.1)")
	work := fs.String("work", os.TempDir(), "directory for request bodies and server data")
	if err := fs.Parse(args); err != nil {
		return err
	}
	// The default limits of both servers are too low for these cases.
	servers.serveArgs = "--max-series=0 " + servers.serveArgs
	specs, err := servers.specs("-search.maxUniqueTimeseries=100000000", "-search.maxQueryDuration=10m")
	if err != nil {
		return err
	}
	for i := range specs {
		specs[i].Addr = *addr
	}
	out.begin("High cardinality")
	out.printf("\nMemory is anonymous memory, in MiB. The peak is measured during ingestion, and the query is\n`%s`.\n", everySeries)
	for name := range strings.SplitSeq(*cases, ",") {
		i := slices.IndexFunc(seriesCases(), func(c seriesCase) bool { return c.name == name })
		if i < 0 {
			return fmt.Errorf("unknown case %q: see --help", name)
		}
		c := seriesCases()[i]
		c.fleet.Series, c.fleet.Scrapes = cmp.Or(*count, c.fleet.Series), cmp.Or(*scrapes, c.fleet.Scrapes)
		if err := c.run(ctx, out, specs, *work); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (c seriesCase) run(ctx context.Context, out *report, specs []peers.Spec, work string) (err error) {
	dir, err := os.MkdirTemp(work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	bodies := filepath.Join(dir, "bodies")
	c.fleet.Lanes, c.fleet.End = lanes, time.Now().Add(-time.Minute).Truncate(c.fleet.Interval)
	info, err := workload.Fleet(bodies, c.fleet)
	if err != nil {
		return err
	}
	debug.FreeOSMemory() // leave the memory to the servers
	out.printf("\n## %s\n\n- Workload: %d series, %d samples, scraped every %v", c.name, info.Series, info.Samples, c.fleet.Interval)
	if c.fleet.Lifetime > 0 {
		out.printf("; all series are replaced every %d scrapes", c.fleet.Lifetime)
	}
	if c.kill {
		out.printf("; the server is stopped with SIGKILL")
	}
	out.printf("\n")
	out.table("Server", "CPU seconds per million samples", "Peak memory", "Memory before query", "Memory during query",
		"Query (s)", "Shutdown (s)", "Restart (s)", "Index on disk (MiB)")
	var rows []seriesRow
	for _, s := range specs {
		r, err := c.measure(ctx, s, bodies, info, filepath.Join(dir, s.Name))
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		out.printf("| %s | %.3f | %.0f | %.0f | %.0f | %.2f | %.2f | %.2f | %.1f |\n", r.server, r.cpu,
			mib(r.peak), mib(r.before), mib(r.ask), r.took.Seconds(), r.stop.Seconds(), r.start.Seconds(), mib(r.index))
		rows = append(rows, r)
	}
	first := rows[0]
	if len(rows) > 1 {
		out.table(first.server+" relative to", "CPU time", "Peak memory", "Index on disk")
	}
	for _, r := range rows[1:] {
		indexRatio := "not flushed"
		if !c.kill {
			indexRatio = fmt.Sprintf("%.2f", float64(first.index)/float64(r.index))
		}
		out.printf("| %s | %.2f | %.2f | %s |\n", r.server, first.cpu/r.cpu, float64(first.peak)/float64(r.peak), indexRatio)
	}
	return nil
}

// measure runs one server, alone: through the bodies, a query, a stop and a start.
func (c seriesCase) measure(ctx context.Context, s peers.Spec, bodies string, info workload.Info, dir string) (r seriesRow, err error) {
	p, err := peers.Start(ctx, s, dir)
	if err != nil {
		return r, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Kill())
		}
	}()
	r.server = s.Name
	if err := r.ingest(ctx, p, bodies); err != nil {
		return r, err
	}
	if err := r.query(ctx, p, info); err != nil {
		return r, err
	}
	begin := time.Now()
	if c.kill {
		err = p.Kill()
	} else {
		_, err = p.Stop()
	}
	if err != nil {
		return r, err
	}
	r.stop = time.Since(begin)
	again, err := peers.Start(ctx, s, dir)
	if err != nil {
		return r, err
	}
	p, r.start = again, again.Startup
	if r.index, err = indexBytes(ctx, p); err != nil {
		return r, err
	}
	return r, errors.Join(p.Kill(), os.RemoveAll(dir))
}

// indexBytes returns what a server has on disk to find series by, as it tells itself. Ours has also where
// chunks lie and their statistics, which victoria-metrics counts as data.
func indexBytes(ctx context.Context, p *peers.Process) (sum int64, _ error) {
	text, err := fetch(ctx, http.MethodGet, p.Base+"/metrics")
	if err != nil {
		return 0, err
	}
	sizes := regexp.MustCompile(`(?m)^(?:strandline_block_index_bytes|strandline_series_table_bytes|vm_data_size_bytes\{type="indexdb)\S* (\S+)$`)
	for _, m := range sizes.FindAllSubmatch(text, -1) {
		n, perr := strconv.ParseFloat(string(m[1]), 64)
		sum, err = sum+int64(n), errors.Join(err, perr)
	}
	return sum, err
}

func (r *seriesRow) ingest(ctx context.Context, p *peers.Process, bodies string) error {
	from, err := p.CPU()
	if err != nil {
		return err
	}
	sent, err := sendFile(ctx, p, bodies)
	if err != nil {
		return err
	}
	if err := p.Settle(ctx, time.Minute); err != nil {
		return err
	}
	to, err := p.CPU()
	r.cpu, r.peak = (to-from).Seconds()/(float64(sent.Samples)/1e6), p.PeakAnon()
	return err
}

func (r *seriesRow) query(ctx context.Context, p *peers.Process, info workload.Info) error {
	r.before = p.ForgetPeak()
	begin := time.Now()
	n, err := queryNumber(ctx, p.Base, p.Query, everySeries, info.End)
	if err == nil && int(n) != info.Series {
		err = fmt.Errorf("%w: %s is %.0f, not %d", errQuery, everySeries, n, info.Series)
	}
	r.took, r.ask = time.Since(begin), p.PeakAnon()
	return err
}
