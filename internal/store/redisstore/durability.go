package redisstore

const (
	losesIDsText = "the shared store has no replica and no append-only file, so a crash loses all its ids, or all since its last snapshot, " +
		"and their repeats are stored; set appendonly yes, or add a replica"
	durabilityUnknownText = "the shared store does not tell whether its ids outlive a crash; make sure that it has a replica or an append-only file"
)

// checkDurability passes a warning to Config.OnWarning if a master has the only copy of its ids.
func (s *backend) checkDurability(masters []map[string]string) {
	given := make(map[string]bool)
	for _, info := range masters {
		if warning := durabilityWarning(info); warning != "" && !given[warning] {
			given[warning] = true
			s.warn(warning)
		}
	}
}

// durabilityWarning returns the warning for a master's INFO, or "" if its ids outlive a crash.
func durabilityWarning(info map[string]string) string {
	appends, replicas := info["aof_enabled"], info["connected_slaves"]
	switch {
	case info["kvrocks_version"] != "", appends == "1", replicas != "" && replicas != "0":
		return ""
	case appends == "" || replicas == "":
		return durabilityUnknownText
	}
	return losesIDsText
}
