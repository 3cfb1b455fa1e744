package fields

// Apart returns the parts of both records that could tell them apart: those that differ, and hold neither a time nor a trace.
func (o Outline) Apart(other Outline) (parts []string) {
	others := other.byPart()
	for part, was := range o.byPart() {
		is, isInBoth := others[part]
		if isInBoth && is.digest != was.digest && was.noise != aTime && was.noise != aTrace {
			parts = append(parts, part)
		}
	}
	return parts
}
