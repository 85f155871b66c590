// The usual cases of the instructions that neither allocate, throw nor call. In any other case, an instruction changes nothing
// here, and the original interpreter runs it.
//
// Keep this function small, and free of calls and of further loops, each of which calls the host to check the epoch. Only then do
// its variables stay in registers.

#define TAG JS_VALUE_GET_TAG
#define INT JS_VALUE_GET_INT
#define NEXT(bytes) { pc += (bytes); continue; }
// The last step of an instruction, because the loop ends if the value has to be freed.
#define RELEASE(value, bytes) { garbage = (value); pc += (bytes); if (is_last_reference(garbage)) goto end; continue; }
#define PUSH(value, bytes) { *sp++ = (value); NEXT(bytes) }
#define GET(place, bytes) PUSH(js_dup(place), bytes)
// `variable.field` is so common that it is one step.
#define LOAD(place, bytes) { loaded = (place); pc += (bytes); goto push_loaded; }
#define PUT(place, bytes) { JSValue *at = &(place), old = *at; *at = *--sp; RELEASE(old, bytes) }
#define SET(place, bytes) { JSValue *at = &(place), old = *at; *at = js_dup(sp[-1]); RELEASE(old, bytes) }
#define REQUIRE(condition) if (unlikely(!(condition))) goto leave
#define OPERAND_16 get_u16(pc + 1)
#define OPERAND_32 get_u32(pc + 1)
#define CAPTURED(index) (*frame->var_refs[index]->pvalue)

#define VARIABLE(name, place, bytes)     \
    case OP_get_##name: LOAD(place, bytes) \
    case OP_put_##name: PUT(place, bytes) \
    case OP_set_##name: SET(place, bytes)

// A variable of `let` or `const`.
#define CHECKED_VARIABLE(name, place)                                            \
    case OP_get_##name##_check: REQUIRE(!JS_IsUninitialized(place)); LOAD(place, 3) \
    case OP_put_##name##_check: REQUIRE(!JS_IsUninitialized(place)); PUT(place, 3)

// Two integers give an integer if it fits and `is_exact`.
#define ARITHMETIC(name, operator, is_exact)                                       \
    case OP_##name: {                                                              \
        JSValue left = sp[-2], right = sp[-1];                                     \
        double x, y;                                                               \
        if (JS_VALUE_IS_BOTH_INT(left, right)) {                                   \
            int64_t result = (int64_t)INT(left) operator INT(right);               \
            if (likely(result == (int32_t)result && (is_exact))) {                 \
                (--sp)[-1] = js_int32(result);                                     \
                NEXT(1)                                                            \
            }                                                                      \
        }                                                                          \
        REQUIRE(js_arith_to_float64(left, &x) && js_arith_to_float64(right, &y));  \
        (--sp)[-1] = js_float64(x operator y);                                     \
        NEXT(1)                                                                    \
    }

#define BITWISE(name, result)                             \
    case OP_##name: {                                     \
        int32_t x, y;                                     \
        REQUIRE(to_int32(sp[-2], &x) && to_int32(sp[-1], &y)); \
        (--sp)[-1] = (result);                            \
        NEXT(1)                                           \
    }

#define COMPARISON(name, operator)                                                     \
    case OP_##name: {                                                                  \
        JSValue left = sp[-2], right = sp[-1];                                         \
        if (JS_VALUE_IS_BOTH_INT(left, right)) {                                       \
            is_true = INT(left) operator INT(right);                                   \
        } else {                                                                       \
            double x, y;                                                               \
            REQUIRE(js_arith_to_float64(left, &x) && js_arith_to_float64(right, &y));  \
            is_true = x operator y;                                                    \
        }                                                                              \
        sp -= 2;                                                                       \
        goto tested;                                                                   \
    }

// `is_taken` reads `truth`.
#define BRANCH(name, is_taken, offset, bytes)            \
    case OP_##name: {                                    \
        JSValue value = sp[-1];                          \
        int truth = truth_of(value);                     \
        REQUIRE(truth >= 0);                             \
        sp--;                                            \
        RELEASE(value, (is_taken) ? 1 + (offset) : (bytes)) \
    }

static force_inline bool is_last_reference(JSValue value)
{
    return JS_VALUE_HAS_REF_COUNT(value) && unlikely(--JS_REF_COUNT(JS_VALUE_GET_PTR(value)) <= 0);
}

// Gives up a reference, unless it is the last one.
static force_inline bool release_shared(JSValue value)
{
    if (!JS_VALUE_HAS_REF_COUNT(value))
        return true;
    void *counted = JS_VALUE_GET_PTR(value);
    return JS_REF_COUNT(counted) > 1 && JS_REF_COUNT(counted)--;
}

// 1, 0, or -1 for a rare type.
static force_inline int truth_of(JSValue value)
{
    if (likely((uint32_t)TAG(value) <= JS_TAG_UNDEFINED))
        return INT(value) != 0;
    if (JS_IsObject(value))
        return !JS_VALUE_GET_OBJ(value)->is_HTMLDDA;
    if (TAG(value) == JS_TAG_STRING)
        return JS_VALUE_GET_STRING(value)->len != 0;
    if (JS_TAG_IS_FLOAT64(TAG(value)))
        return fabs(JS_VALUE_GET_FLOAT64(value)) > 0;
    return -1;
}

// `===` as 1 or 0, or -1 if the contents have to be compared.
static force_inline int identity_of(JSValue left, JSValue right)
{
    if (JS_VALUE_IS_BOTH_INT(left, right))
        return left == right;
    if (TAG(left) == JS_TAG_STRING && TAG(right) == JS_TAG_STRING) {
        JSString *first = JS_VALUE_GET_STRING(left), *second = JS_VALUE_GET_STRING(right);
        if (first == second)
            return 1;
        if (first->len != second->len || (first->atom_type == JS_ATOM_TYPE_STRING && second->atom_type == JS_ATOM_TYPE_STRING))
            return 0;
        return first->len == 1 ? string_get(first, 0) == string_get(second, 0) : -1;
    }
    // Objects, booleans, null and undefined are equal only to the same bits.
    uint32_t has_identity = 1 << (JS_TAG_OBJECT + 1) | 1 << (JS_TAG_BOOL + 1) | 1 << (JS_TAG_NULL + 1) | 1 << (JS_TAG_UNDEFINED + 1);
    uint32_t first = TAG(left) + 1, second = TAG(right) + 1;
    if ((first < 32 && has_identity >> first & 1) || (second < 32 && has_identity >> second & 1))
        return left == right;
    double x, y;
    return js_arith_to_float64(left, &x) && js_arith_to_float64(right, &y) ? x == y : -1;
}

static force_inline bool to_int32(JSValue value, int32_t *result)
{
    if (likely(TAG(value) == JS_TAG_INT)) {
        *result = INT(value);
        return true;
    }
    if (!JS_TAG_IS_FLOAT64(TAG(value)) || !(fabs(JS_VALUE_GET_FLOAT64(value)) < 0x1p63))
        return false;
    *result = (int64_t)JS_VALUE_GET_FLOAT64(value);
    return true;
}

static force_inline JSValue number_of(double value)
{
    bool is_integer = fabs(value) <= INT32_MAX && float64_as_uint64((int32_t)value) == float64_as_uint64(value);
    return is_integer ? js_int32(value) : js_float64(value);
}

// For the address of an instruction, the index at which it has last found its property. A wrong one costs only time.
static uint8_t property_hints[2048];

static force_inline uint8_t *hint_of(const uint8_t *pc)
{
    return &property_hints[(uintptr_t)pc % sizeof(property_hints)];
}

static force_inline JSShapeProperty *find_and_hint(JSProperty **found, JSObject *object, JSAtom name, const uint8_t *pc)
{
    JSShapeProperty *property = find_own_property(found, object, name);
    if (property)
        *hint_of(pc) = *found - object->prop;
    return property;
}

// The property of this name, if it is where the hint says.
static force_inline JSShapeProperty *at_hint(JSShape *shape, JSAtom name, uint8_t hint)
{
    JSShapeProperty *property = &get_shape_prop(shape)[hint];
    return likely(hint < shape->prop_count && property->atom == name) ? property : NULL;
}

static force_inline bool surely_lacks(JSObject *object, JSAtom name)
{
    // Arrays are special only in their elements.
    if (object->is_exotic && (object->class_id != JS_CLASS_ARRAY || __JS_AtomIsTaggedInt(name)))
        return false;
    JSShape *shape = object->shape;
    JSShapeProperty *all = get_shape_prop(shape);
    uint32_t next = prop_hash_end(shape)[-(intptr_t)hash_atom(name, shape->prop_hash_mask, shape->prop_hash_seed) - 1];
#pragma unroll
    for (int step = 0; step < 3; step++) {
        if (!next || all[next - 1].atom == name)
            break;
        next = all[next - 1].hash_next;
    }
    return !next;
}

static force_inline JSValue *own_field_of(JSObject *object, JSAtom name, uint8_t hint)
{
    JSShapeProperty *property = at_hint(object->shape, name, hint);
    return likely(property && !(property->flags & JS_PROP_TMASK)) ? &object->prop[hint].u.value : NULL;
}

// Where the value of a data property lies, if a hint finds it in an object or its prototype; else null.
static force_inline JSValue *field_of(Frame *frame, JSValue value, JSAtom name, uint8_t hint)
{
    if (unlikely(!JS_IsObject(value))) {
        if (TAG(value) != JS_TAG_STRING || name == JS_ATOM_length || __JS_AtomIsTaggedInt(name))
            return NULL;
        value = frame->ctx->class_proto[JS_CLASS_STRING];
    }
    JSObject *object = JS_VALUE_GET_OBJ(value);
    JSValue *own = own_field_of(object, name, hint);
    if (own || !object->shape->proto || !surely_lacks(object, name))
        return own;
    return own_field_of(object->shape->proto, name, hint);
}

// The array or typed array, if the index is within it; else null.
static force_inline JSObject *array_of(JSValue array, JSValue index)
{
    if (unlikely(!JS_IsObject(array) || TAG(index) != JS_TAG_INT))
        return NULL;
    JSObject *object = JS_VALUE_GET_OBJ(array);
    return likely(object->fast_array && (uint32_t)INT(index) < object->u.array.count) ? object : NULL;
}

// Whether the instructions here assign to a variable of `let`, and drop the value below.
static force_inline bool is_assignment_statement(Frame *frame, const uint8_t *pc)
{
    return *pc == OP_put_loc_check && pc[3] == OP_drop && !JS_IsUninitialized(frame->var_buf[OPERAND_16]);
}

// Runs until an instruction is not simple, or until a value has to be freed, which it leaves in `frame->result`.
static no_inline void run_simple_instructions(Frame *frame)
{
    uint8_t *pc = frame->pc;
    JSValue *sp = frame->sp, garbage, loaded;
    bool is_true;
#define locals frame->var_buf
#define arguments frame->arg_buf
    for (;;) {
        switch (*pc) {
        case OP_push_minus1: case OP_push_0: case OP_push_1: case OP_push_2: case OP_push_3:
        case OP_push_4: case OP_push_5: case OP_push_6: case OP_push_7: PUSH(js_int32(*pc - OP_push_0), 1)
        case OP_push_i8: PUSH(js_int32(get_i8(pc + 1)), 2)
        case OP_push_i16: PUSH(js_int32(get_i16(pc + 1)), 3)
        case OP_push_i32: PUSH(js_int32(OPERAND_32), 5)
        case OP_push_const8: GET(frame->b->cpool[pc[1]], 2)
        case OP_undefined: PUSH(JS_UNDEFINED, 1)
        case OP_null: PUSH(JS_NULL, 1)
        case OP_push_false: PUSH(JS_FALSE, 1)
        case OP_push_true: PUSH(JS_TRUE, 1)
        case OP_push_this: REQUIRE(JS_IsObject(frame->this_obj)); GET(frame->this_obj, 1)
        case OP_push_empty_string: GET(JS_MKPTR(JS_TAG_STRING, frame->ctx->rt->atom_array[JS_ATOM_empty_string]), 1)
        case OP_push_atom_value: {
            REQUIRE(!__JS_AtomIsTaggedInt(OPERAND_32));
            JSString *text = frame->ctx->rt->atom_array[OPERAND_32];
            REQUIRE(text->atom_type == JS_ATOM_TYPE_STRING);
            GET(JS_MKPTR(JS_TAG_STRING, text), 5)
        }

        case OP_drop: RELEASE(*--sp, 1)
        case OP_dup: {
            JSValue top = sp[-1];
            // `a || b` and `a && b`
            if (pc[1] == OP_if_true8 || pc[1] == OP_if_false8) {
                int truth = truth_of(top);
                if (truth == (pc[1] == OP_if_true8))
                    NEXT(2 + get_i8(pc + 2))
                if (truth >= 0 && pc[3] == OP_drop)
                    RELEASE(*--sp, 4)
            }
            if (is_assignment_statement(frame, pc + 1))
                PUT(locals[get_u16(pc + 2)], 5)
            GET(top, 1)
        }
        case OP_dup2: *sp = js_dup(sp[-2]); sp++; { JSValue top = sp[-2]; GET(top, 1) }
        case OP_swap: { JSValue top = sp[-1]; sp[-1] = sp[-2]; sp[-2] = top; NEXT(1) }
        case OP_insert2: { JSValue top = sp[-1]; sp[-1] = sp[-2]; sp[-2] = top; GET(top, 1) }
        case OP_insert3: { JSValue top = sp[-1]; sp[-1] = sp[-2]; sp[-2] = sp[-3]; sp[-3] = top; GET(top, 1) }

        VARIABLE(loc, locals[OPERAND_16], 3)
        VARIABLE(loc8, locals[pc[1]], 2)
        VARIABLE(loc0, locals[0], 1)
        VARIABLE(loc1, locals[1], 1)
        VARIABLE(loc2, locals[2], 1)
        VARIABLE(loc3, locals[3], 1)
        VARIABLE(arg, arguments[OPERAND_16], 3)
        VARIABLE(arg0, arguments[0], 1)
        VARIABLE(arg1, arguments[1], 1)
        VARIABLE(arg2, arguments[2], 1)
        VARIABLE(arg3, arguments[3], 1)
        VARIABLE(var_ref, CAPTURED(OPERAND_16), 3)
        VARIABLE(var_ref0, CAPTURED(0), 1)
        VARIABLE(var_ref1, CAPTURED(1), 1)
        VARIABLE(var_ref2, CAPTURED(2), 1)
        VARIABLE(var_ref3, CAPTURED(3), 1)
        CHECKED_VARIABLE(loc, locals[OPERAND_16])
        CHECKED_VARIABLE(var_ref, CAPTURED(OPERAND_16))
        case OP_get_loc0_loc1: *sp++ = js_dup(locals[0]); LOAD(locals[1], 1)
        push_loaded:
            if (*pc == OP_get_field && JS_IsObject(loaded)) {
                JSValue *field = own_field_of(JS_VALUE_GET_OBJ(loaded), OPERAND_32, *hint_of(pc));
                if (likely(field))
                    GET(*field, 5)
            }
            GET(loaded, 0)
        case OP_set_loc_uninitialized: {
            JSValue *at = &locals[OPERAND_16], old = *at;
            *at = JS_UNINITIALIZED;
            RELEASE(old, 3)
        }

        case OP_get_field: case OP_get_field2: {
            JSValue object = sp[-1], *field = field_of(frame, object, OPERAND_32, *hint_of(pc));
            REQUIRE(field);
            JSValue value = *field;
            if (*pc == OP_get_field2)
                GET(value, 5)
            sp[-1] = js_dup(value);
            RELEASE(object, 5)
        }
        case OP_get_length: {
            JSValue object = sp[-1];
            if (TAG(object) == JS_TAG_STRING) {
                sp[-1] = js_int32(JS_VALUE_GET_STRING(object)->len);
            } else {
                // The length is the first property of an array, and a number.
                REQUIRE(JS_IsObject(object) && JS_VALUE_GET_OBJ(object)->class_id == JS_CLASS_ARRAY);
                sp[-1] = JS_VALUE_GET_OBJ(object)->prop[0].u.value;
            }
            RELEASE(object, 1)
        }
        case OP_put_field: {
            REQUIRE(JS_IsObject(sp[-2]));
            JSObject *object = JS_VALUE_GET_OBJ(sp[-2]);
            JSProperty *found = &object->prop[*hint_of(pc)];
            JSShapeProperty *property = at_hint(object->shape, OPERAND_32, *hint_of(pc));
            REQUIRE(property && (property->flags & (JS_PROP_TMASK | JS_PROP_WRITABLE | JS_PROP_LENGTH)) == JS_PROP_WRITABLE);
            REQUIRE(release_shared(sp[-2]));
            JSValue old = found->u.value;
            found->u.value = sp[-1];
            sp -= 2;
            RELEASE(old, 5)
        }
        case OP_get_array_el: {
            JSObject *array = array_of(sp[-2], sp[-1]);
            uint32_t at = INT(sp[-1]);
            JSValue element;
            REQUIRE(array);
            if (likely(array->class_id == JS_CLASS_ARRAY))
                element = js_dup(array->u.array.u.values[at]);
            else switch (array->class_id) {
                case JS_CLASS_UINT8_ARRAY: element = js_int32(array->u.array.u.uint8_ptr[at]); break;
                case JS_CLASS_INT32_ARRAY: element = js_int32(array->u.array.u.int32_ptr[at]); break;
                case JS_CLASS_UINT32_ARRAY: element = js_uint32(array->u.array.u.uint32_ptr[at]); break;
                case JS_CLASS_FLOAT32_ARRAY: element = js_float64(array->u.array.u.float_ptr[at]); break;
                case JS_CLASS_FLOAT64_ARRAY: element = js_float64(array->u.array.u.double_ptr[at]); break;
                default: goto leave;
            }
            (--sp)[-1] = element;
            RELEASE(JS_MKPTR(JS_TAG_OBJECT, array), 1)
        }
        case OP_put_array_el: {
            JSObject *array = array_of(sp[-3], sp[-2]);
            REQUIRE(array && array->class_id == JS_CLASS_ARRAY && release_shared(sp[-3]));
            JSValue *element = &array->u.array.u.values[INT(sp[-2])], old = *element;
            *element = sp[-1];
            sp -= 3;
            RELEASE(old, 1)
        }
        case OP_check_ctor: REQUIRE(!JS_IsUndefined(frame->new_target)); NEXT(1)
        case OP_to_object: REQUIRE(JS_IsObject(sp[-1])); NEXT(1)
        case OP_to_propkey2: REQUIRE(JS_IsObject(sp[-2]) && TAG(sp[-1]) == JS_TAG_INT); NEXT(1)

        ARITHMETIC(add, +, true)
        ARITHMETIC(sub, -, true)
        // Zero may be negative.
        ARITHMETIC(mul, *, result != 0 || (INT(left) | INT(right)) >= 0)
        case OP_div: {
            double x, y;
            REQUIRE(js_arith_to_float64(sp[-2], &x) && js_arith_to_float64(sp[-1], &y));
            (--sp)[-1] = number_of(x / y);
            NEXT(1)
        }
        case OP_add_loc: {
            JSValue *at = &locals[pc[1]];
            int64_t result = (int64_t)INT(*at) + INT(sp[-1]);
            REQUIRE(JS_VALUE_IS_BOTH_INT(*at, sp[-1]) && result == (int32_t)result);
            *at = js_int32(result);
            sp--;
            NEXT(2)
        }
        case OP_not: REQUIRE(TAG(sp[-1]) == JS_TAG_INT); sp[-1] = js_int32(~INT(sp[-1])); NEXT(1)
        case OP_mod:
            REQUIRE(JS_VALUE_IS_BOTH_INT(sp[-2], sp[-1]) && INT(sp[-2]) >= 0 && INT(sp[-1]) > 0);
            sp--;
            sp[-1] = js_int32((uint32_t)INT(sp[-1]) % (uint32_t)INT(sp[0]));
            NEXT(1)
        BITWISE(and, js_int32(x & y))
        BITWISE(or, js_int32(x | y))
        BITWISE(xor, js_int32(x ^ y))
        BITWISE(shl, js_int32((uint32_t)x << (y & 31)))
        BITWISE(sar, js_int32(x >> (y & 31)))
        BITWISE(shr, js_uint32((uint32_t)x >> (y & 31)))
        case OP_inc: case OP_dec: case OP_post_inc: case OP_post_dec: {
            int64_t result = (int64_t)INT(sp[-1]) + (*pc == OP_inc || *pc == OP_post_inc ? 1 : -1);
            REQUIRE(TAG(sp[-1]) == JS_TAG_INT && result == (int32_t)result);
            bool keeps_old = *pc == OP_post_inc || *pc == OP_post_dec;
            if (keeps_old && is_assignment_statement(frame, pc + 1)) {
                sp[-1] = js_int32(result);
                PUT(locals[get_u16(pc + 2)], 5)
            }
            sp += keeps_old;
            sp[-1] = js_int32(result);
            NEXT(1)
        }
        case OP_inc_loc: case OP_dec_loc: {
            JSValue *at = &locals[pc[1]];
            int64_t result = (int64_t)INT(*at) + (*pc == OP_inc_loc ? 1 : -1);
            REQUIRE(TAG(*at) == JS_TAG_INT && result == (int32_t)result);
            *at = js_int32(result);
            NEXT(2)
        }

        case OP_goto8: NEXT(1 + get_i8(pc + 1))
        case OP_goto16: NEXT(1 + get_i16(pc + 1))
        case OP_goto: NEXT(1 + (int32_t)OPERAND_32)
        BRANCH(if_true8, truth, get_i8(pc + 1), 2)
        BRANCH(if_false8, !truth, get_i8(pc + 1), 2)
        BRANCH(if_true, truth, (int32_t)OPERAND_32, 5)
        BRANCH(if_false, !truth, (int32_t)OPERAND_32, 5)
        case OP_lnot: {
            JSValue value = sp[-1];
            int truth = truth_of(value);
            REQUIRE(truth >= 0);
            sp[-1] = js_bool(!truth);
            RELEASE(value, 1)
        }

        COMPARISON(lt, <)
        COMPARISON(lte, <=)
        COMPARISON(gt, >)
        COMPARISON(gte, >=)
        // The minifier writes `==` where both sides have one type.
        case OP_eq: case OP_neq:
            REQUIRE(TAG(sp[-2]) == TAG(sp[-1]));
            // fall through
        case OP_strict_eq: case OP_strict_neq: {
            JSValue left = sp[-2];
            int identity = identity_of(left, sp[-1]);
            REQUIRE(identity >= 0 && release_shared(sp[-1]));
            is_true = identity == (*pc == OP_eq || *pc == OP_strict_eq);
            sp -= 2;
            garbage = left;
            goto tested_and_release;
        }
        case OP_is_undefined: garbage = *--sp; is_true = JS_IsUndefined(garbage); goto tested_and_release;
        case OP_is_null: garbage = *--sp; is_true = JS_IsNull(garbage); goto tested_and_release;
        case OP_is_undefined_or_null: garbage = *--sp; is_true = JS_IsUndefined(garbage) || JS_IsNull(garbage);
        tested_and_release:
            if (is_last_reference(garbage)) {
                *sp++ = js_bool(is_true);
                pc++;
                goto end;
            }
        tested:
            // A test is mostly followed by a branch, which saves a dispatch here.
            if (pc[1] == OP_if_false8)
                NEXT(is_true ? 3 : 2 + get_i8(pc + 2))
            if (pc[1] == OP_if_true8)
                NEXT(is_true ? 2 + get_i8(pc + 2) : 3)
            PUSH(js_bool(is_true), 1)

        default:
            goto leave;
        }
    }
end:
    frame->result = garbage;
leave:
    frame->pc = pc;
    frame->sp = sp;
#undef locals
#undef arguments
}
