# Completion for bash. It asks the program for its commands and flags.
_oncegate() {
  local words command=${COMP_WORDS[1]}
  if [ "$COMP_CWORD" = 1 ]; then
    words=$("$1" help 2>&1 | sed -n 's/^  oncegate \([a-z][a-z]*\)  .*/\1/p')
  else
    words=$("$1" "$command" -h 2>&1 | sed -n 's/^  -\([a-z-]*\).*/--\1/p')
  fi
  if [ "$COMP_CWORD" = 2 ]; then # a second word, as in check kafka
    words+=" $("$1" help 2>&1 | awk -v command="$command" '/^  oncegate [a-z]+ [a-z]+  / && $2 == command { print $3 }')"
  fi
  COMPREPLY=($(compgen -W "$words" -- "${COMP_WORDS[COMP_CWORD]}"))
}
complete -F _oncegate oncegate
