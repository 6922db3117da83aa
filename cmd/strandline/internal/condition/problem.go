package condition

import (
	"time"

	"github.com/strandline-db/strandline/server/api"
)

// Problem is a current occurrence of a Condition.
type Problem struct {
	condition *Condition
	text      string
	since     time.Time
}

// Problem returns an occurrence with a complete text, which includes any advice that is specific to it.
func (c *Condition) Problem(text string, since time.Time) Problem {
	return Problem{condition: c, text: text, since: since}
}

// WithRemedy returns an occurrence whose text is followed by the remedy of the condition.
func (c *Condition) WithRemedy(text string, since time.Time) Problem {
	return c.Problem(text+" "+c.spec.Remedy, since)
}

// From returns an occurrence for each notification of a package in server, which cannot import this one.
func (c *Condition) From(notifications []api.Notification) (problems []Problem) {
	for _, n := range notifications {
		problems = append(problems, c.Problem(n.Text, n.Date))
	}
	return problems
}

// Condition returns the condition that has occurred.
func (p Problem) Condition() *Condition { return p.condition }

// Text returns the description for the operator, without credentials.
func (p Problem) Text() string { return api.Redact(p.text) }

// Notifications returns the response of /api/v1/notifications.
func Notifications(problems []Problem) (list []api.Notification) {
	for _, p := range problems {
		list = append(list, api.Notification{Text: p.Text(), Date: p.since.UTC(), Active: true})
	}
	return list
}
