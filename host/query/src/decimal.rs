//! Exact decimal numbers, with the digits that PostgreSQL's `numeric` gives each result.

use std::cmp::Ordering;
use std::fmt;

use num_bigint::{BigInt, Sign};

use crate::limits::QUERY_DECIMAL_DIGITS_MAX;

/// The least number of significant digits in a quotient.
const QUOTIENT_DIGITS: i64 = 16;

/// `==` tells 1.0 from 1.00, because their quotients can differ. `compare` does not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlDecimal {
    units: BigInt,
    /// The digits after the point.
    scale: u32,
}

impl SqlDecimal {
    /// None if the number has too many digits.
    fn new(units: BigInt, scale: i64) -> Option<Self> {
        let most = QUERY_DECIMAL_DIGITS_MAX as i64;
        // Ten bits hold three digits.
        if scale.abs() > most || units.bits() as i64 * 3 / 10 - scale > most {
            return None;
        }
        Some(match u32::try_from(scale) {
            Ok(scale) => Self { units, scale },
            Err(_) => Self { units: units * ten_to(-scale as u32), scale: 0 },
        })
    }

    /// Reads `-1.50`, `.5`, `5.` and `15e-1`.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > 3 * QUERY_DECIMAL_DIGITS_MAX {
            return None;
        }
        let (digits, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let scale = fraction.len() as i64 - i64::from(exponent.parse::<i32>().ok()?);
        Self::new([whole, fraction].concat().parse().ok()?, scale)
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.units.sign() == Sign::NoSign
    }

    fn units_at(&self, scale: u32) -> BigInt {
        &self.units * ten_to(scale - self.scale)
    }

    pub(crate) fn plus(&self, other: &Self) -> Option<Self> {
        let scale = self.scale.max(other.scale);
        Self::new(self.units_at(scale) + other.units_at(scale), scale.into())
    }

    pub(crate) fn minus(&self, other: &Self) -> Option<Self> {
        self.plus(&Self { units: -&other.units, scale: other.scale })
    }

    pub(crate) fn times(&self, other: &Self) -> Option<Self> {
        Self::new(&self.units * &other.units, (self.scale + other.scale).into())
    }

    /// PostgreSQL estimates the size of a quotient from the first groups of four digits, and chooses the scale by that.
    pub(crate) fn divided_by(&self, other: &Self) -> Option<Self> {
        if other.is_zero() {
            return None;
        }
        let ((place, group), (other_place, other_group)) =
            (self.first_group(), other.first_group());
        let size = place - other_place - i64::from(group <= other_group);
        let scale = (QUOTIENT_DIGITS - 4 * size).max(self.scale.max(other.scale).into());
        let scale = scale.min(QUERY_DECIMAL_DIGITS_MAX as i64);
        Self::new(nearest(self.units_at(scale as u32 + other.scale), &other.units), scale)
    }

    /// The power and the value of the first digit to the base 10,000.
    fn first_group(&self) -> (i64, u32) {
        if self.is_zero() {
            return (0, 0);
        }
        let digits = self.units.magnitude().to_string();
        let power = digits.len() as i64 - 1 - i64::from(self.scale);
        let group = digits.bytes().chain(*b"000").take(power.rem_euclid(4) as usize + 1);
        (power.div_euclid(4), group.fold(0, |sum, digit| sum * 10 + u32::from(digit - b'0')))
    }

    /// To so many digits after the point, or before it if they are negative.
    pub fn rounded(&self, digits: i16) -> Option<Self> {
        let units = match u32::try_from(i64::from(self.scale) - i64::from(digits)) {
            Ok(dropped) => nearest(self.units.clone(), &ten_to(dropped)),
            Err(_) => self.units_at(digits as u32),
        };
        Self::new(units, digits.into())
    }

    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        let scale = self.scale.max(other.scale);
        self.units_at(scale).cmp(&other.units_at(scale))
    }

    /// The nearest double, which may be infinite.
    pub fn to_float(&self) -> f64 {
        self.to_string().parse().unwrap_or(f64::NAN)
    }

    /// Without its fraction.
    pub fn to_int(&self) -> Option<i128> {
        (&self.units / ten_to(self.scale)).try_into().ok()
    }
}

impl From<i128> for SqlDecimal {
    fn from(number: i128) -> Self {
        Self { units: number.into(), scale: 0 }
    }
}

/// The text always has a point, as in `5.`, and all digits of the scale.
impl fmt::Display for SqlDecimal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = self.scale as usize;
        let digits = format!("{:01$}", self.units.magnitude(), scale + 1);
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let sign = if self.units.sign() == Sign::Minus { "-" } else { "" };
        write!(formatter, "{sign}{whole}.{fraction}")
    }
}

fn ten_to(power: u32) -> BigInt {
    10u64.checked_pow(power).map_or_else(|| BigInt::from(10).pow(power), BigInt::from)
}

/// The quotient, with halves rounded away from zero.
fn nearest(dividend: BigInt, divisor: &BigInt) -> BigInt {
    let half = BigInt::from_biguint(dividend.sign(), divisor.magnitude() / 2u32);
    (dividend + half) / divisor
}
