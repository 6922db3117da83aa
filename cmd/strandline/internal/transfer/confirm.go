package transfer

// Confirm returns an error if the server's responses are no evidence for Stored. It must follow Flush.
//
// A response to remote write 1.0 has no counts, and VictoriaMetrics responds with 204 even if it discards all samples.
// Confirm recognizes such a server because it also accepts an empty 2.0 request without reporting counts.
func (s *Sender) Confirm() error {
	if s.Stored() == 0 {
		return nil
	}
	return s.importer.Confirm(s.ctx)
}
