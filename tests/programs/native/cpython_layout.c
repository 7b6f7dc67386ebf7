/* Prints the fields of `Layout` in cpython.py, from the headers of a Python. */
#define Py_BUILD_CORE 1
#include <Python.h>
#include <internal/pycore_frame.h>
#include <internal/pycore_interp.h>
#include <internal/pycore_runtime.h>
#if PY_MINOR_VERSION >= 14
#include <internal/pycore_interpframe.h>
#endif

#define SHOW(type, field) printf("%zu, ", offsetof(type, field))

int main(void) {
  SHOW(_PyRuntimeState, interpreters.head);
  SHOW(PyInterpreterState, next);
  SHOW(PyInterpreterState, threads.head);
  SHOW(PyThreadState, native_thread_id);
#if PY_MINOR_VERSION < 13
  printf("(%zu, %zu), ", offsetof(PyThreadState, cframe), offsetof(_PyCFrame, current_frame));
  SHOW(_PyInterpreterFrame, f_code);
#else
  printf("(%zu,), ", offsetof(PyThreadState, current_frame));
  SHOW(_PyInterpreterFrame, f_executable);
#endif
  SHOW(_PyInterpreterFrame, previous);
  SHOW(_PyInterpreterFrame, owner);
  SHOW(PyCodeObject, co_firstlineno);
  SHOW(PyCodeObject, _co_firsttraceable);
  SHOW(PyCodeObject, co_code_adaptive);
  printf("%zu, %zu\n", sizeof(PyASCIIObject), sizeof(PyCompactUnicodeObject));
}
