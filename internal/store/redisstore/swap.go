package redisstore

// These scripts set a name to ARGV[2] if it holds ARGV[1]. They return what the name held. A name that is not set counts as ARGV[4].
const (
	// swap must stay without MSETEX, which a replica of an older version would skip. Only msetex=on accepts that.
	swap = ifUnchanged + thenSet
	// swapByMSETEX uses SET only if the store refuses MSETEX.
	swapByMSETEX = ifUnchanged + ` and redis.pcall('MSETEX', 1, KEYS[1], ARGV[2], 'PX', ARGV[3]) ~= 1` + thenSet

	ifUnchanged = `local was = redis.call('GET', KEYS[1]) or ARGV[4]
if was == ARGV[1]`
	thenSet = ` then redis.call('SET', KEYS[1], ARGV[2], 'PX', ARGV[3]) end
return was`
)
