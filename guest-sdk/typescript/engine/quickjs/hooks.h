// The functions that hooks.patch has quickjs.c call before they are defined.

#define force_inline inline __attribute__((always_inline))
// As the count of arguments, it makes `js_regexp_exec` return true instead of an array.
#define ONLY_TEST (-1)

struct JSParseState;
struct JSONStringifyContext;
static void prepare_full_collection(JSRuntime *rt);
static JSValue character_of(JSContext *ctx, uint8_t code);
static bool find_pattern(JSContext *ctx, JSValueConst source, int flags, JSValue *code);
static void keep_pattern(JSRuntime *rt, JSValueConst source, int flags, JSValueConst code);
static int write_builtin_flags(JSContext *ctx, JSValueConst expression, char *letters);
static uint32_t next_separator(JSContext *ctx, JSValueConst constructor, JSValueConst splitter, JSString *text, uint32_t from);
static bool has_builtin_exec(JSContext *ctx, JSValueConst expression);
static JSValue json_number_of(const uint8_t *begin, const uint8_t *end);
static bool read_plain_string(struct JSParseState *s, const uint8_t **begin);
static JSValue parse_json(JSContext *ctx, JSValueConst receiver, int argc, JSValueConst *argv);
static int write_json(JSContext *ctx, struct JSONStringifyContext *options, JSValue value);
static force_inline int define_new(JSContext *ctx, JSValueConst target, JSAtom name, JSValue value, int flags);
struct JSShapeProperty;
static force_inline struct JSShapeProperty *find_and_hint(JSProperty **found, JSObject *object, JSAtom name, const uint8_t *pc);
