//go:build !ablation

package rule

// On reports whether a rule applies.
func On(Rule) bool { return true }
