# Completion for fish. It asks the program for its commands and flags.
complete -c oncegate -f
complete -c oncegate -n __fish_is_first_arg -a '(oncegate help | string replace -rf "^  oncegate ([a-z]+)  +" "\$1\t")'
# A second word, as in check kafka.
complete -c oncegate -n 'test (count (commandline -opc)) = 2' -a '(oncegate help | string replace -rf "^  oncegate "(commandline -opc)[2]" ([a-z]+)  +" "\$1\t")'
complete -c oncegate -n 'not __fish_is_first_arg' -a '(oncegate (commandline -opc)[2] -h 2>&1 | string replace -rf "^  -([a-z-]+).*" -- "--\$1")'
