package api

import "github.com/strandline-db/strandline/server/internal/redact"

// Redact hides the credentials in the URLs and connection strings of a message. Features apply it to the errors that
// they include in notifications and status responses, which every reader can see.
func Redact(message string) string { return redact.Text(message) }
