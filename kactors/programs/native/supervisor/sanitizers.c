/* The options of ASan and UBSan for `tox -e sanitizers`. They are compiled in, because the tracer
 * starts without environment variables. Reports go to files whose names begin with SANITIZER_LOG,
 * so that those of a tracer that no test waits for are seen, too. */
#ifdef SANITIZER_LOG

/* The leak checker would trace the tracer, and memory is kept until the end on purpose. */
const char *__asan_default_options(void) { return "detect_leaks=0:log_path='" SANITIZER_LOG "'"; }

const char *__ubsan_default_options(void) {
  return "print_stacktrace=1:log_path='" SANITIZER_LOG "'";
}

#endif
