package scraper

import "path/filepath"

// discoveredFile returns the file that keeps the results of discovery across a restart, so that a rollout does not
// drop the targets of a failing provider.
func (s *Scraper) discoveredFile() string {
	return filepath.Join(filepath.Dir(s.o.StateFile), "discovered-targets.json")
}

func (s *Scraper) loadDiscovered() {
	if s.o.StateFile == "" {
		return
	}
	if err := s.targets.Load(s.discoveredFile()); err != nil {
		s.o.Logger.Warn("failed to read the discovered targets; a job has none until its discovery works", "file", s.discoveredFile(), "err", err)
	}
}

// saveDiscovered omits Kubernetes discovery, which can have all pods of a cluster for each job, and for which a rollout
// waits. Neither applies to a confined job.
func (s *Scraper) saveDiscovered() {
	if s.o.StateFile == "" {
		return
	}
	c := s.config.Load()
	err := s.targets.Save(s.discoveredFile(), func(job, kind string) bool { return kind != "kubernetes" || c.IsConfined(job) })
	if err != nil {
		s.o.Logger.Warn("failed to save the discovered targets; after the next start, a job has none until its discovery works", "file", s.discoveredFile(), "err", err)
	}
}
