package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/prometheus/model/relabel"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/cmd/strandline/remotedata"
	"github.com/strandline-db/strandline/cmd/strandline/transfer"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// Values of --overlap and --external-labels.
const (
	choiceAuto = "auto"
	choiceKeep = "keep"
	choiceSkip = "skip"
	choiceDrop = "drop"
)

// sourceKind selects the defaults of the pipeline.
type sourceKind int

const (
	// sourceDatabase is a server, a directory or a bucket. The import fails if the destination is unavailable
	// for the check for overlaps, but only warns if it rejects reads.
	sourceDatabase sourceKind = iota
	// sourceExport is a file of JSON lines. The import checks for overlaps if it can read the destination.
	sourceExport
	// sourceFile is any other file. By default, the import only writes to the destination.
	sourceFile
)

// importPipeline has the flags that all sources share, and the state that follows from them.
type importPipeline struct {
	dryRun                            bool
	relabelFile                       string
	overlap, leFormat, externalLabels keyword

	rules       []*relabel.Config
	rulesText   []byte
	destination *importplan.Destination // nil if it is not read
	filter      *importplan.Pipeline    // nil until openPipeline
	notes       []string
}

// sharedImportFlags returns the flags that apply to every source.
func sharedImportFlags() []string {
	return []string{"server", "token-file", "read-token-file", "response-timeout", "dry-run", "relabel", "overlap", "le-format"}
}

func (p *importPipeline) register(fl *pflag.FlagSet) {
	fl.BoolVar(&p.dryRun, "dry-run", false, "read the source and print its time ranges and labels, and its overlaps and label conflicts with --server, without storing anything")
	fl.StringVar(&p.relabelFile, "relabel", "", "YAML file with a list of Prometheus relabeling rules that are applied to the imported series")
	fl.Var(&p.overlap, "overlap", "what to do with samples from periods in which the destination has its own samples of the series: skip or keep (default: skip, but keep for files other than JSON lines)")
	fl.Var(&p.leFormat, "le-format", `format of the labels le and quantile: float converts "1" to "1.0" as scraping does, keep converts nothing, and auto follows the destination (default: auto, but keep for files other than JSON lines)`)
	fl.Var(&p.externalLabels, "external-labels", "whether to store the external labels of the --from server in the series: keep, drop, or auto to follow the destination (default: auto)")
}

// load validates the flags and reads the relabeling rules.
func (p *importPipeline) load() error {
	err := errors.Join(
		checkChoice("overlap", p.overlap, choiceSkip, choiceKeep),
		checkChoice("le-format", p.leFormat, keyword(importplan.BoundsAuto), keyword(importplan.BoundsKeep), keyword(importplan.BoundsFloat)),
		checkChoice("external-labels", p.externalLabels, choiceAuto, choiceKeep, choiceDrop))
	if err != nil || p.relabelFile == "" {
		return err
	}
	if p.rulesText, err = textfile.Read(p.relabelFile); err != nil {
		return fmt.Errorf("--relabel: %w", err)
	}
	if p.rules, err = config.ParseRelabelConfigs(p.rulesText); err != nil {
		return fmt.Errorf("--relabel: %s: %w", p.relabelFile, err)
	}
	return nil
}

func checkChoice(flag string, value keyword, choices ...keyword) error {
	if value == "" || slices.Contains(choices, value) {
		return nil
	}
	return fmt.Errorf("--%s: expected one of %q, got %q", flag, choices, value)
}

// id returns a string that differs if the flags of the pipeline do, so that only the same import is resumed.
func (p *importPipeline) id() string {
	return fmt.Sprintf("%s %s %s", p.overlap, p.leFormat, p.rulesText)
}

// openPipeline creates the filter, unless that has been done. It must be called before anything is sent.
func (f *importFlags) openPipeline(ctx context.Context, kind sourceKind) error {
	if f.filter != nil {
		return nil
	}
	overlap, bounds := keyword(choiceSkip), importplan.BoundsAuto
	if kind == sourceFile {
		overlap = choiceKeep
		bounds = importplan.BoundsKeep
	}
	o := importplan.Options{
		Rules:        f.rules,
		Bounds:       cmp.Or(importplan.BoundFormat(f.leFormat), bounds),
		SkipOverlap:  cmp.Or(f.overlap, overlap) == choiceSkip,
		CountOverlap: f.dryRun,
	}
	if f.dryRun || kind == sourceDatabase || o.SkipOverlap || o.Bounds == importplan.BoundsAuto {
		if err := f.openDestination(ctx, kind); err != nil {
			return err
		}
	}
	o.Destination = f.destination
	f.filter = importplan.New(o)
	return nil
}

// openDestination sets f.destination if it can be read. Otherwise, it fails or records a warning.
func (f *importFlags) openDestination(ctx context.Context, kind sourceKind) error {
	d, err := importplan.OpenDestination(ctx, f.reader())
	var written, read *scope.Scope
	if err == nil {
		written, err = scopeOf(ctx, &f.Client)
	}
	if err == nil {
		read, err = scopeOf(ctx, f.reader())
	}
	if err == nil {
		d.Rules, _ = f.relabelRules(ctx) // Without them, the series that they change are not found.
		f.destination = d
		return f.applyScope(written, read)
	}
	checksByDefault := kind == sourceDatabase && f.overlap == "" && !f.dryRun
	if f.readToken != "" || f.overlap == choiceSkip && !f.dryRun || checksByDefault && !errors.Is(err, importplan.ErrUnreadable) {
		return fmt.Errorf("cannot check the destination for overlapping samples: %w; check --server, set --read-token-file to a token that can read, or set --overlap=keep", err)
	}
	if checksByDefault { // The import can take hours, so the user must be able to stop it in time.
		f.describe("Warning", "the destination cannot be read, so periods that it has scraped itself will be stored twice; "+
			"to prevent that, set --read-token-file or --end (see `strandline manual import`)")
	}
	f.notes = append(f.notes, fmt.Sprintf("overlaps and label conflicts were not checked: %v", err))
	return nil
}

// applyScope makes the lookups in the destination use the labels that the scope of the writer adds.
func (f *importFlags) applyScope(written, read *scope.Scope) error {
	if f.readToken != "" && !read.Contains(written) {
		return fmt.Errorf("--read-token-file: its scope %s does not include all series that the import can write; use a token with the same scope", read)
	}
	f.destination.ScopeLabels = written.Fixed()
	return nil
}

// scopeOf returns the scope of a client's credentials, or nil if they have none or the server lacks the route.
func scopeOf(ctx context.Context, c *client.Client) (_ *scope.Scope, err error) {
	const path = "/api/v1/session"
	defer func() {
		if err != nil {
			err = fmt.Errorf("failed to read the scope of the credentials from %s: %w", path, err)
		}
	}()
	res, err := c.Send(ctx, client.Request{Method: http.MethodGet, Path: path, Wait: client.Quick})
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	switch res.StatusCode {
	case http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented,
		http.StatusBadRequest: // VictoriaMetrics returns it for an unknown path.
		return nil, nil
	}
	a, err := client.Decode(res)
	if err != nil {
		return nil, err
	}
	var session struct{ Scope string }
	if err := json.Unmarshal(a.Data, &session); err != nil {
		return nil, err
	}
	return scope.FromString(session.Scope)
}

// describe adds a line to the plan, which is printed before the first part is read.
func (f *importFlags) describe(name, value string) {
	f.preview.properties = append(f.preview.properties, filedata.Property{Name: name, Value: value})
}

// printPlan prints and clears the lines of describe.
func (f *importFlags) printPlan(cmd *cobra.Command) error {
	w := cmd.ErrOrStderr()
	if f.dryRun {
		w = cmd.OutOrStdout()
	}
	err := f.preview.writeInterpretation(w)
	f.preview.properties = nil
	return err
}

// externalLabelsToDrop applies --external-labels to a server, and adds the result to the plan.
func (f *importFlags) externalLabelsToDrop(ctx context.Context, from *remotedata.Server) (names []string, err error) {
	decisions, err := f.decideExternalLabels(ctx, from)
	if err != nil {
		return nil, err
	}
	var splitting []string
	for _, d := range decisions {
		action := "kept"
		if d.Drop {
			action = "dropped"
			names = append(names, d.Name)
		}
		if d.SplitsScrapes {
			splitting = append(splitting, d.Name)
		}
		f.describe("External label", fmt.Sprintf("%s=%q is %s, because %s", d.Name, d.Value, action, d.Reason))
	}
	if len(splitting) > 0 {
		f.describe("Warning", fmt.Sprintf("scraping does not add external labels (%s), so the series will be split if the destination scrapes these targets; "+
			"in that case, set --external-labels=drop (see `strandline manual import`)", strings.Join(splitting, ", ")))
	}
	return names, nil
}

func (f *importFlags) decideExternalLabels(ctx context.Context, from *remotedata.Server) (decisions []importplan.Decision, err error) {
	source := importplan.Source{External: from.ExternalLabels(), IsStrandline: from.IsStrandline(), ReadExample: from.ReadRecent}
	if f.externalLabels == choiceKeep || f.externalLabels == choiceDrop {
		for _, name := range slices.Sorted(maps.Keys(source.External)) {
			d := importplan.Decision{Drop: f.externalLabels == choiceDrop, Reason: "--external-labels is set"}
			d.Name = name
			d.Value = source.External[name]
			decisions = append(decisions, d)
		}
		return decisions, nil
	}
	if len(source.External) == 0 {
		return nil, nil
	}
	if f.destination != nil {
		if source.Examples, err = from.RecentSeries(ctx, importplan.ComparedSeries); err != nil {
			return nil, fmt.Errorf("cannot list series to compare the external labels: %w; set --external-labels to keep or drop", err)
		}
	}
	return importplan.DecideExternalLabels(ctx, f.destination, &source)
}

// previewParts is the dry run of a source with parts.
func (f *importFlags) previewParts(cmd *cobra.Command, parts []transfer.Part, total int64) (partial error) {
	ctx := cmd.Context()
	var samples atomic.Int64 // The progress bar reads it from another goroutine.
	done, end := progressOfParts(total, func() int { return int(samples.Load()) }, cmd.ErrOrStderr())
	defer end()
	for _, p := range parts {
		err := p.Read(ctx, func(b *model.Batch) error { return f.filter.Add(ctx, b, f.preview.add) }, func(int64) {})
		if err != nil && (f.strict || !transfer.IsPartial(err)) {
			return err
		}
		partial = errors.Join(partial, err)
		if err := f.filter.Flush(ctx, f.preview.add); err != nil {
			return err
		}
		samples.Store(int64(f.preview.samples))
		done(p.Size)
	}
	return partial
}

// reportFindings adds the findings of a completed import to the notes, or to the result of a dry run.
func (f *importFlags) reportFindings(ctx context.Context) {
	if f.dryRun && f.destination != nil {
		text := "has no samples"
		if oldest, ok := f.destination.Oldest(); ok && oldest > 0 {
			text += " before " + previewTime(oldest-oldest%1000)
		} else if ok {
			text = "has samples from 1970 or earlier"
		}
		f.preview.findings = append(f.preview.findings, filedata.Property{Name: "Destination", Value: text})
	}
	for _, finding := range f.filter.Findings(ctx) {
		if f.dryRun {
			f.preview.findings = append(f.preview.findings, filedata.Property{Name: finding.Topic, Value: finding.Text})
		} else if !finding.Routine {
			f.notes = append(f.notes, finding.Text)
		}
	}
}
