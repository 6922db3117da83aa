// Package storedgroup defines a rule group of the ruler API, in Mimir's format with the extensions paused and webhook.
//
// A [Group] has all values as the client wrote them. [Decode] reads it from the YAML of a request, and its JSON is the text of
// a document, which [Unmarshal] reads and [Parse] converts to rulefmt's types. Before a group is saved, it inherits from its
// previous version the extensions that the client has omitted ([Group.KeepPaused], [Group.KeepWebhooks]), and its webhooks get
// their stored form ([Group.ResolveWebhooks]).
//
// The package accesses no storage and has no state. A Group belongs to the caller, and is not safe for concurrent modification.
package storedgroup
