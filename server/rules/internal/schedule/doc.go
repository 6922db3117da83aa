// Package schedule decides when a rule group evaluates which slot.
//
// A group starts at the [Position] that [Slots.First] returns. At each slot, it sleeps for as long as [Await] specifies, evaluates
// its rules, and calls [Slots.Advance]. Waiting for input delays an evaluation, but does not change its timestamp.
//
// All functions are pure: the caller reads the clock, sleeps and keeps the position.
package schedule
