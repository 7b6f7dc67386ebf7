/* Prints two lines from the headers of a Python: the fields of `Layout` in cpython.py, and the
 * constants there that all versions share, by their names. */
#define Py_BUILD_CORE 1
#include <Python.h>
#include <internal/pycore_frame.h>
#include <internal/pycore_interp.h>
#include <internal/pycore_runtime.h>
#if PY_MINOR_VERSION >= 14
#include <internal/pycore_interpframe.h>
#include <internal/pycore_stackref.h>
#endif

#define SHOW(type, field) printf("%zu, ", offsetof(type, field))
#define NAME(name, value) printf("'%s': %zu, ", #name, (size_t)(value))

/* The first byte of the state of a string. */
#define STATE(field)                                                                               \
  (((unsigned char *)&(PyASCIIObject){.state.field = 1})[offsetof(PyASCIIObject, state)])

static void show_layout(void) {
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

static void show_shared(void) {
  printf("{");
  NAME(_TYPE, offsetof(PyObject, ob_type));
  NAME(_LENGTH, offsetof(PyASCIIObject, length));
  NAME(_STRING_STATE, offsetof(PyASCIIObject, state));
  NAME(_BYTES_CONTENT, offsetof(PyBytesObject, ob_sval));
  NAME(_NEXT_THREAD, offsetof(PyThreadState, next));
  NAME(_THREAD_INTERPRETER, offsetof(PyThreadState, interp));
#if PY_MINOR_VERSION < 13
  NAME(_FRAME_INSTRUCTION, offsetof(_PyInterpreterFrame, prev_instr));
#else
  NAME(_FRAME_INSTRUCTION, offsetof(_PyInterpreterFrame, instr_ptr));
  NAME(_FREE_THREADED, offsetof(_PyRuntimeState, debug_offsets.free_threaded));
#endif
  NAME(_CODE_FILE, offsetof(PyCodeObject, co_filename));
  NAME(_CODE_NAME, offsetof(PyCodeObject, co_name));
  NAME(_CODE_LINES, offsetof(PyCodeObject, co_linetable));
  NAME(_OWNED_BY_GENERATOR, FRAME_OWNED_BY_GENERATOR);
  NAME(_OWNED_BY_FRAME_OBJECT, FRAME_OWNED_BY_FRAME_OBJECT);
#if PY_MINOR_VERSION >= 14
  NAME(_REFERENCE_TAG, Py_TAG_REFCNT);
#endif
  NAME(_IS_COMPACT, STATE(compact));
  NAME(_IS_ASCII, STATE(ascii));
  printf("}\n");
}

int main(void) {
  show_layout();
  show_shared();
}
