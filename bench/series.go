package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/load"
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
	seriesCase
	server      string
	cpu         float64 // s a million samples, once it has settled
	peak        int64   // anonymous bytes until then
	before, ask int64   // anonymous bytes before everySeries, and the most during it
	index       int64   // bytes on disk after the stop
	took        time.Duration
	stop, start time.Duration
}

// seriesBench sends the same bodies of many series to strandline and to victoria-metrics, one
// after the other.
func seriesBench(ctx context.Context, args []string) (err error) {
	fs := flag.NewFlagSet("series", flag.ContinueOnError)
	cases := fs.String("cases", "small,million,killed,churn", "cases to run; there is also ten-million")
	count := fs.Int("series", 0, "series at a time (default those of each case)")
	scrapes := fs.Int("scrapes", 0, "scrapes (default those of each case)")
	only := fs.String("only", "strandline,victoria-metrics", "servers to run, in this order")
	strandline := fs.String("strandline", "bin/strandline", "path of the program")
	victoria := fs.String("victoria-metrics", "victoria-metrics", "path of the program")
	addr := fs.String("listen", "", "address for the servers (default any free port of 127.0.0.1)")
	serveArgs := fs.String("serve-args", "", "more arguments for strandline serve, divided by spaces")
	work := fs.String("work", os.TempDir(), "folder for bodies and data")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, err := seriesSpecs(*only, *strandline, *victoria, "--max-series=0 "+*serveArgs)
	if err != nil {
		return err
	}
	for i := range specs {
		specs[i].Addr = *addr
	}
	var rows []seriesRow
	defer func() { fmt.Print(seriesTable("go run ./bench series "+strings.Join(args, " "), rows)) }()
	for name := range strings.SplitSeq(*cases, ",") {
		i := slices.IndexFunc(seriesCases(), func(c seriesCase) bool { return c.name == name })
		if i < 0 {
			return fmt.Errorf("unknown case %q: see --help", name)
		}
		c := seriesCases()[i]
		c.fleet.Series, c.fleet.Scrapes = cmp.Or(*count, c.fleet.Series), cmp.Or(*scrapes, c.fleet.Scrapes)
		more, err := c.run(ctx, specs, *work)
		if rows = append(rows, more...); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (c seriesCase) run(ctx context.Context, specs []peers.Spec, work string) (rows []seriesRow, err error) {
	dir, err := os.MkdirTemp(work, "strandline-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	bodies := filepath.Join(dir, "bodies")
	c.fleet.Lanes, c.fleet.End = lanes, time.Now().Add(-time.Minute).Truncate(c.fleet.Interval)
	info, err := workload.Fleet(bodies, c.fleet)
	if err != nil {
		return nil, err
	}
	debug.FreeOSMemory() // the series are the servers' to hold now
	for _, s := range specs {
		r, err := c.measure(ctx, s, bodies, info, filepath.Join(dir, s.Name))
		if err != nil {
			return rows, fmt.Errorf("%s: %w", s.Name, err)
		}
		rows = append(rows, r)
	}
	return rows, nil
}

// seriesSpecs finds the programs. victoria-metrics refuses queries over more than 300,000 series
// unless told otherwise.
func seriesSpecs(only, strandline, victoria, serveArgs string) (out []peers.Spec, err error) {
	for _, name := range strings.Split(only, ",") {
		var path string
		switch name {
		case "strandline":
			if path, err = peers.Find(strandline); err == nil {
				out = append(out, peers.Strandline(path, strings.Fields(serveArgs)...))
			}
		case "victoria-metrics":
			if path, err = peers.Find(victoria); err == nil {
				out = append(out, peers.VictoriaMetrics(path, "-search.maxUniqueTimeseries=100000000", "-search.maxQueryDuration=10m"))
			}
		default:
			err = fmt.Errorf("unknown server %q", name)
		}
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// measure runs one server, alone: through the bodies, a query, a stop and a start.
func (c seriesCase) measure(ctx context.Context, s peers.Spec, bodies string, info workload.Info, dir string) (r seriesRow, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return r, err
	}
	f, err := workload.Open(bodies, lanes)
	if err != nil {
		return r, err
	}
	defer f.Close()
	p, err := peers.Start(ctx, s, dir)
	if err != nil {
		return r, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Kill())
		}
	}()
	r.seriesCase, r.server = c, s.Name
	if err := r.ingest(ctx, p, f); err != nil {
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
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.Base+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	sizes := regexp.MustCompile(`(?m)^(?:strandline_block_index_bytes|strandline_series_table_bytes|vm_data_size_bytes\{type="indexdb)\S* (\S+)$`)
	for _, m := range sizes.FindAllSubmatch(text, -1) {
		n, perr := strconv.ParseFloat(string(m[1]), 64)
		sum, err = sum+int64(n), errors.Join(err, perr)
	}
	return sum, err
}

func (r *seriesRow) ingest(ctx context.Context, p *peers.Process, f *workload.File) error {
	from, err := p.CPU()
	if err != nil {
		return err
	}
	sent, err := load.Send(ctx, p.Base, f, lanes)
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

func seriesTable(command string, rows []seriesRow) string {
	var b, ratios strings.Builder
	fmt.Fprintf(&b, "`%s`, %d cores, %s.\n\n", strings.TrimSpace(command), runtime.NumCPU(), time.Now().UTC().Format(time.DateOnly))
	b.WriteString("| case | server | CPU s a million samples | peak MiB | before the query | during it | query s | stop s | start s | index MiB |\n|---|---|---|---|---|---|---|---|---|---|\n")
	for i, r := range rows {
		fmt.Fprintf(&b, "| %s | %s | %.3f | %.0f | %.0f | %.0f | %.2f | %.2f | %.2f | %.1f |\n", r.name, r.server, r.cpu,
			mib(r.peak), mib(r.before), mib(r.ask), r.took.Seconds(), r.stop.Seconds(), r.start.Seconds(), mib(r.index))
		if x := rows[max(0, i-1)]; i > 0 && x.name == r.name {
			fmt.Fprintf(&ratios, "| %s | %.2f | %.2f | %.2f | %.2f | %.2f |\n", r.name, x.cpu/r.cpu, float64(x.peak)/float64(r.peak),
				float64(x.index)/float64(r.index), x.cpu/rows[0].cpu, float64(x.ask)/float64(x.before))
		}
	}
	if ratios.Len() > 0 {
		fmt.Fprintf(&b, "\n| %s | CPU to %s | peak | index | CPU to its own of %s | memory during the query to before |\n|---|---|---|---|---|---|\n%s",
			rows[0].server, rows[1].server, rows[0].name, &ratios)
	}
	return b.String()
}
