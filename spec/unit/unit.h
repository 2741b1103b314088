/* unit.h - what every unit test needs: cmocka, its prerequisites, and the seeds. */
#ifndef HOLT_UNIT_H
#define HOLT_UNIT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "seeds.h"

/* A failed assertion ends its test. cmocka does not declare that, and the analyzer must know it. */
#ifdef __clang_analyzer__
#define _assert_true(result, text, file, line) ((result) ? (void)0 : abort())
#define _assert_int_equal(a, b, file, line)    ((a) == (b) ? (void)0 : abort())
#define _fail(file, line)                      abort()
#define _skip(file, line)                      abort()
#endif

#endif /* HOLT_UNIT_H */
