package main

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// byWhat names the means, for people.
const byWhat = "by NtSuspendProcess"

// attributes of a child: a group of its own, for the sake of Ctrl-C. It inherits
// the parent's job.
func attributes() (*syscall.SysProcAttr, error) {
	return &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}, shareFate()
}

// shareFate puts this process into a job whose processes the system ends with the last
// handle to it, which this process holds until its own end.
var shareFate = sync.OnceValue(func() error {
	h, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return fmt.Errorf("creating a job object: %w", err)
	}
	limits := windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{
		LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE,
	}}
	_, err = windows.SetInformationJobObject(h, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err == nil {
		err = windows.AssignProcessToJobObject(h, windows.CurrentProcess())
	}
	if err != nil {
		return errors.Join(fmt.Errorf("configuring a job object: %w", err), windows.CloseHandle(h))
	}
	return nil
})

// Windows suspends threads; for all of a process at once there is only what
// debuggers use.
var (
	ntdll   = windows.NewLazySystemDLL("ntdll.dll")
	suspend = ntdll.NewProc("NtSuspendProcess")
	resume  = ntdll.NewProc("NtResumeProcess")
)

// freeze returns when all threads are suspended.
func freeze(p *os.Process) error { return call(suspend, p) }

func thaw(p *os.Process) error { return call(resume, p) }

func call(proc *windows.LazyProc, p *os.Process) error {
	if err := proc.Find(); err != nil {
		return err
	}
	var status uintptr
	err := p.WithHandle(func(h uintptr) { status, _, _ = proc.Call(h) })
	if err != nil {
		return err
	}
	if status != 0 {
		return fmt.Errorf("%s: %w", proc.Name, windows.NTStatus(uint32(status)))
	}
	return nil
}
