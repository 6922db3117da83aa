package app

import (
	"archive/zip"
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/server/slo"
)

// embeddedFilesFeature continues the rules, SLOs and dashboards of a program that has used the data with package embedded.
// The groups keep their identity, so their alerts continue too. Only the main loop uses its fields.
type embeddedFilesFeature struct {
	wiring.FeatureDefaults
	env        *environment
	groups     []rules.GroupSpec
	objectives []slo.Objective
}

// Reload implements wiring.Feature.
func (f *embeddedFilesFeature) Reload(core *wiring.Core) {
	f.groups = nil
	f.objectives = nil
	c := f.env.settings
	if len(f.env.savedFiles) == 0 {
		return
	}

	// The server must start even if it cannot use them, because the operator cannot edit these files.
	if err := f.load(core, c); err != nil {
		f.env.log.Error("failed to load some files of the program that embedded this data; "+
			"add corrected copies to rule-files, slo and dashboards, and set embedded-files to false", "err", err)
	}
	if len(f.groups) > 0 {
		f.env.log.Info("evaluating the rules and SLOs of the program that embedded this data; "+
			"set alertmanagers to deliver their alerts, or embedded-files to false to stop them", "groups", len(f.groups), "slos", len(f.objectives))
	}
}

func (f *embeddedFilesFeature) load(core *wiring.Core, c *settings) error {
	hasOwnFiles := f.env.host.Files != nil
	if !c.EmbeddedFiles {
		if hasOwnFiles {
			return nil
		}
		return core.Dashboards.SetShipped(nil)
	}

	files, err := zip.NewReader(bytes.NewReader(f.env.savedFiles), int64(len(f.env.savedFiles)))
	if err != nil {
		return err
	}
	sloErr := f.loadSLOs(files, c, f.env.log)

	// Config.Files is the current version of the rules and dashboards, but its SLOs are not read.
	if hasOwnFiles {
		return sloErr
	}

	dashboards, dashboardErr := wiring.DashboardsOf(files)
	if dashboardErr == nil {
		dashboardErr = core.Dashboards.SetShipped(dashboards)
	}
	return errors.Join(sloErr, f.loadRules(files, c, f.env.log), dashboardErr)
}

// loadSLOs adds the SLOs whose names are not configured.
func (f *embeddedFilesFeature) loadSLOs(files fs.FS, c *settings, log *slog.Logger) error {
	p, defaults := ruleDefaults(c.Config)
	objectives, err := wiring.LoadSLOs(files, p)
	if err != nil {
		return err
	}
	objectives = slices.DeleteFunc(objectives, func(saved slo.Objective) bool {
		isReplaced := slices.ContainsFunc(c.Objectives, func(o slo.Objective) bool { return o.Name == saved.Name })
		if isReplaced {
			log.Warn("a configured SLO replaces one of the program that embedded this data; rename it to evaluate both", "slo", saved.Name)
		}
		return isReplaced
	})

	groups, err := wiring.SLOGroups(objectives, p, defaults)
	if err != nil {
		return err
	}
	f.objectives = objectives
	f.groups = append(f.groups, groups...)
	return nil
}

// loadRules adds the valid groups whose names are not in rule-files.
func (f *embeddedFilesFeature) loadRules(files fs.FS, c *settings, log *slog.Logger) error {
	p, defaults := ruleDefaults(c.Config)
	groups, err := wiring.LoadRules(files, p, defaults)
	if errors.Is(err, wiring.ErrNoFiles) {
		return nil
	}

	for _, saved := range groups {
		replaces := func(g rules.GroupSpec) bool {
			return g.Name == saved.Name && g.File != selfAlertsFile && g.File != sloFile
		}
		if i := slices.IndexFunc(c.groups, replaces); i >= 0 {
			log.Warn("a group in rule-files replaces one of the program that embedded this data; rename it to evaluate both",
				"group", saved.Name, "file", c.groups[i].File)
			continue
		}
		f.groups = append(f.groups, saved)
	}
	return err
}

// updateEmbeddedFiles applies the saved files if they have changed. A new node or standby receives them after it has started.
func (in *instance) updateEmbeddedFiles() {
	if archive := wiring.SavedArchive(in.core.DB); !bytes.Equal(archive, in.env.savedFiles) {
		in.env.savedFiles = archive
		in.core.Reload()
	}
}
