package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/filedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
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

// isExplicit reports whether a value of --external-labels overrides the automatic decision.
func isExplicit(choice string) bool { return choice == choiceKeep || choice == choiceDrop }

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

// load validates the flags and reads the relabeling rules.
func (m *importer) load() error {
	err := errors.Join(
		checkChoice("overlap", m.Overlap, choiceSkip, choiceKeep),
		checkChoice("le-format", m.LeFormat, string(importplan.BoundsAuto), string(importplan.BoundsKeep), string(importplan.BoundsFloat)),
		checkChoice("external-labels", m.ExternalLabels, choiceAuto, choiceKeep, choiceDrop))
	if err != nil || m.RelabelFile == "" {
		return err
	}
	if m.rulesText, err = textfile.Read(m.RelabelFile); err != nil {
		return fmt.Errorf("--relabel: %w", err)
	}
	if m.rules, err = config.ParseRelabelConfigs(m.rulesText); err != nil {
		return fmt.Errorf("--relabel: %s: %w", m.RelabelFile, err)
	}
	return nil
}

func checkChoice(flag string, value string, choices ...string) error {
	if value == "" || slices.Contains(choices, value) {
		return nil
	}
	return fmt.Errorf("--%s: expected one of %q, got %q", flag, choices, value)
}

// pipelineID returns a string that differs if the flags of the pipeline do, so that only the same import is resumed.
func (m *importer) pipelineID() string {
	return fmt.Sprintf("%s %s %s", m.Overlap, m.LeFormat, m.rulesText)
}

// openPipeline creates the filter, unless that has been done. It must be called before anything is sent.
func (m *importer) openPipeline(ctx context.Context, kind sourceKind) error {
	if m.filter != nil {
		return nil
	}
	overlap, bounds := choiceSkip, importplan.BoundsAuto
	if kind == sourceFile {
		overlap = choiceKeep
		bounds = importplan.BoundsKeep
	}
	o := importplan.Options{
		Rules:        m.rules,
		Bounds:       cmp.Or(importplan.BoundFormat(m.LeFormat), bounds),
		SkipOverlap:  cmp.Or(m.Overlap, overlap) == choiceSkip,
		CountOverlap: m.DryRun,
	}
	if m.DryRun || kind == sourceDatabase || o.SkipOverlap || o.Bounds == importplan.BoundsAuto {
		if err := m.openDestination(ctx, kind, o.SkipOverlap); err != nil {
			return err
		}
	}
	o.Destination = m.existing
	if m.existing != nil || !m.DryRun {
		check := &downsamplingCheck{rules: m.retentionRules(), now: time.Now(), out: m.console.Err}
		o.Observe = check.observe
	}
	m.filter = importplan.New(o)
	return nil
}

// openDestination sets m.existing if it can be read. Otherwise, it lets the server skip the overlap, fails, or records a warning.
func (m *importer) openDestination(ctx context.Context, kind sourceKind, skipOverlap bool) error {
	d, err := importplan.OpenDestination(ctx, m.reader)
	var written, read *scope.Scope
	if err == nil {
		written, err = scopeOf(ctx, m.Destination)
	}
	if err == nil {
		read, err = scopeOf(ctx, m.reader)
	}
	if err == nil {
		d.Rules, _ = m.relabelRules(ctx) // Without them, the series that they change are not found.
		m.existing = d
		return m.applyScope(written, read)
	}
	if skipOverlap && !m.DryRun && m.ReadTokenFile == "" && client.StatusOf(err) == http.StatusForbidden {
		supported, probeErr := m.sender.SkipOverlap()
		if supported || probeErr != nil {
			m.notes = append(m.notes, "label conflicts were not checked, because the credentials cannot read; to check them, set --read-token-file")
			return probeErr
		}
	}
	checksByDefault := kind == sourceDatabase && m.Overlap == "" && !m.DryRun
	if m.ReadTokenFile != "" || m.Overlap == choiceSkip && !m.DryRun || checksByDefault && !errors.Is(err, importplan.ErrUnreadable) {
		return fmt.Errorf("cannot check the destination for overlapping samples: %w; check --server, set --read-token-file to a token that can read, or set --overlap=keep", err)
	}
	if checksByDefault { // The import can take hours, so the user must be able to stop it in time.
		m.describe("Warning", "the destination cannot be read, so periods that it has scraped itself will be stored twice; "+
			"to prevent that, set --read-token-file or --end (see `strandline manual migration`)")
	}
	m.notes = append(m.notes, fmt.Sprintf("overlaps and label conflicts were not checked: %v", err))
	return nil
}

// applyScope makes the lookups in the destination use the labels that the scope of the writer adds.
func (m *importer) applyScope(written, read *scope.Scope) error {
	if m.ReadTokenFile != "" && !read.Contains(written) {
		return fmt.Errorf("--read-token-file: its scope %s does not include all series that the import can write; use a token with the same scope", read)
	}
	m.existing.ScopeLabels = written.Fixed()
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
func (m *importer) describe(name, value string) {
	m.preview.properties = append(m.preview.properties, filedata.Property{Name: name, Value: value})
}

// printPlan prints and clears the lines of describe.
func (m *importer) printPlan() error {
	w := m.console.Err
	if m.DryRun {
		w = m.console.Out
	}
	err := m.preview.writeInterpretation(w)
	m.preview.properties = nil
	return err
}

// externalLabelsToDrop applies --external-labels to a server, and adds the result to the plan.
func (m *importer) externalLabelsToDrop(ctx context.Context, from *remotedata.Server) (names []string, err error) {
	existing := m.existing
	if isExplicit(m.ExternalLabels) {
		existing = nil
	}
	decisions, err := importplan.DecideExternalLabels(ctx, existing, from, m.ExternalLabels)
	if errors.Is(err, importplan.ErrNotCompared) {
		return nil, fmt.Errorf("%w; set --external-labels to keep or drop", err)
	}
	if err != nil {
		return nil, err
	}
	var splitting []string
	for _, d := range decisions {
		if d.Drop {
			names = append(names, d.Name)
		}
		if d.SplitsScrapes {
			splitting = append(splitting, d.Name)
		}
		m.describe("External label", d.String())
	}
	if len(splitting) > 0 {
		m.describe("Warning", fmt.Sprintf("scraping does not add external labels (%s), so the series will be split if the destination scrapes these targets; "+
			"in that case, set --external-labels=drop (see `strandline manual migration`)", strings.Join(splitting, ", ")))
	}
	return names, nil
}

// previewParts is the dry run of a source with parts.
func (m *importer) previewParts(ctx context.Context, parts []transfer.Part, total int64) (partial error) {
	var samples atomic.Int64 // The progress bar reads it from another goroutine.
	done, end := m.console.PartsProgress(total, func() int { return int(samples.Load()) })
	defer end()
	for _, p := range parts {
		err := p.Read(ctx, func(b *model.Batch) error { return m.filter.Add(ctx, b, m.preview.add) }, func(int64) {})
		if err != nil && (m.Strict || !transfer.IsPartial(err)) {
			return err
		}
		partial = errors.Join(partial, err)
		if err := m.filter.Flush(ctx, m.preview.add); err != nil {
			return err
		}
		samples.Store(int64(m.preview.samples))
		done(p.Size)
	}
	return partial
}

// reportFindings adds the findings of a completed import to the notes, or to the result of a dry run.
func (m *importer) reportFindings(ctx context.Context) {
	if m.DryRun && m.existing != nil {
		text := "has no samples"
		if oldest, ok := m.existing.Oldest(); ok && oldest > 0 {
			text += " before " + previewTime(oldest-oldest%1000)
		} else if ok {
			text = "has samples from 1970 or earlier"
		}
		m.preview.findings = append(m.preview.findings, filedata.Property{Name: "Destination", Value: text})
	}
	for _, finding := range m.filter.Findings(ctx) {
		if m.DryRun {
			m.preview.findings = append(m.preview.findings, filedata.Property{Name: finding.Topic, Value: finding.Text})
		} else if !finding.Routine {
			m.notes = append(m.notes, finding.Text)
		}
	}
}
