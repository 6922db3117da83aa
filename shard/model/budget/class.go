package budget

// HasPriority reports whether the read is in the class Rule. A nil *Read is not.
func (r *Read) HasPriority() bool { return r != nil && r.account.Class == Rule }
