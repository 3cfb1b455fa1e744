package process

import "syscall"

// dieWithParent makes the kernel kill a process when the thread that started it ends. So the
// process also ends if the test binary panics or is killed.
func dieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
