package app

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// reloadRetryInterval is the pause before config.auto-reload repeats a reload that has failed. The cause can be a
// missing file that only the rejected configuration refers to, and which is therefore not watched.
const reloadRetryInterval = time.Minute

// checkFiles applies the changes of token files, and with config.auto-reload those of the configuration. It polls,
// because file system events miss changes on network volumes and behind symbolic links.
func (in *instance) checkFiles() {
	in.rereadTokens()
	if !in.env.cfg.AutoReload {
		return
	}
	failed := in.env.reloads.failedAt()
	retry := !failed.IsZero() && time.Since(failed) >= reloadRetryInterval
	if in.files.needsReload(in.digestFiles(), retry) {
		_ = in.reload() // reload logs its error
	}
}

// rereadTokens applies the current contents of the token files. It loads nothing else, so an unfinished or invalid
// configuration file is neither applied nor able to delay a revocation.
func (in *instance) rereadTokens() {
	next := *in.env.settings
	var err error
	next.Config, err = in.env.settings.RereadTokens()
	if next.Config != in.env.settings.Config {
		err = errors.Join(err, in.applyTokens(&next))
	}
	if first := in.env.reloads.recordTokens(err); first {
		in.env.log.Error("failed to reread token files; their tokens are rejected until the files are valid", "err", err)
	}
}

func (in *instance) applyTokens(next *settings) error {
	if err := in.front.apply(next.Config); err != nil {
		return err
	}
	in.setSettings(next)
	in.env.log.Info("tokens reloaded")
	return nil
}

// digestFiles returns the current state of the configuration's files, or nil without config.auto-reload.
func (in *instance) digestFiles() fileDigests {
	if !in.env.cfg.AutoReload {
		return nil
	}
	return in.env.settings.digestFiles(in.config.SettingsFile)
}

// fileDigests has a hash of the names and contents of the files that match each pattern.
type fileDigests map[string]string

// digestFiles returns the current state of the files from which s was loaded, except token files.
func (s *settings) digestFiles(settingsFile string) fileDigests {
	digests := fileDigests{}
	for _, pattern := range slices.Concat([]string{settingsFile}, s.Files(), s.collection.Files) {
		digests[pattern] = digestPattern(pattern)
	}
	return digests
}

// regularFiles returns the modification time of each file that a path or a pattern matches. It skips pipes, which
// can be read only once.
func regularFiles(pattern string) map[string]time.Time {
	matches, _ := filepath.Glob(pattern) // a path need not be a valid pattern
	files := map[string]time.Time{}
	for _, path := range append(matches, pattern) {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			files[path] = info.ModTime()
		}
	}
	return files
}

func digestPattern(pattern string) string {
	var state string
	for _, path := range slices.Sorted(maps.Keys(regularFiles(pattern))) {
		contents, err := os.ReadFile(path)
		state += fmt.Sprintf("%q %x %v\n", path, sha256.Sum256(contents), err)
	}
	return digest(state)
}

// fileWatch determines when changed files are reloaded.
type fileWatch struct {
	loaded   fileDigests // at the last attempt to load them
	previous fileDigests // at the last check
}

// needsReload records a check. Files must be equal in two consecutive checks, so that one that is still being written
// is not loaded. With retry, they need not have changed since the last attempt.
func (w *fileWatch) needsReload(current fileDigests, retry bool) bool {
	stable := maps.Equal(current, w.previous)
	w.previous = current
	return stable && (retry || !maps.Equal(current, w.loaded))
}

// recordFirstLoad records the state of the files after the load that began at the given time. Their earlier state is
// unknown, because only the load reveals their names, so a file that was modified since then causes a reload.
func (w *fileWatch) recordFirstLoad(after fileDigests, started time.Time) {
	w.loaded = after
	for pattern := range after {
		if slices.ContainsFunc(slices.Collect(maps.Values(regularFiles(pattern))), started.Before) {
			delete(w.loaded, pattern)
		}
	}
}

// recordLoad records the state of the files before and after an attempt to load them, which can add and remove
// patterns. It prefers the earlier state, so that a change during the attempt causes another one.
func (w *fileWatch) recordLoad(before, after fileDigests) {
	w.loaded = fileDigests{}
	for pattern, state := range after {
		if earlier, ok := before[pattern]; ok {
			state = earlier
		}
		w.loaded[pattern] = state
	}
}
